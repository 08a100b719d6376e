# Three processes share one study.
# pip: optuna==5.1.0 psycopg2-binary
# isolation: read committed
export OPTUNA_STORAGE=${DATABASE_URL/postgresql/postgresql+psycopg2}
optuna create-study --study-name parabola
three python -c '
import os, optuna
study = optuna.load_study(study_name="parabola", storage=os.environ["OPTUNA_STORAGE"])
study.optimize(lambda trial: trial.suggest_float("x", -5, 5) ** 2, n_trials=5)
assert study.best_value <= 25
'
rows 'SELECT state, count(DISTINCT number) FROM trials GROUP BY 1' 'COMPLETE|15'
