# Builds seeds, views, incremental models and snapshots twice, and reads the catalog.
# pip: dbt-core==1.10.23 dbt-postgres==1.9.1
export DBT_SEND_ANONYMOUS_USAGE_STATS=false
mkdir models seeds snapshots
echo '{name: shop, profile: shop}' >dbt_project.yml
cat >profiles.yml <<END
shop:
  outputs:
    default: {type: postgres, host: $PGHOST, port: $PGPORT, user: $PGUSER, password: "", dbname: $PGDATABASE, schema: mart, threads: 3}
END
echo "SELECT * FROM {{ ref('prices') }}" >models/staged.sql
for kind in table incremental materialized_view; do
  echo "{{ config(materialized='$kind', unique_key='id', indexes=[{'columns': ['id']}]) }} SELECT * FROM {{ ref('staged') }}" >models/as_$kind.sql
done
echo "snapshots: [{name: history, relation: ref('prices'), config: {unique_key: id, strategy: check, check_cols: all}}]" >snapshots/history.yml
for price in 5 7; do
  printf 'id,price\n1,%s\n' $price >seeds/prices.csv
  dbt build
done
dbt docs generate
rows 'SELECT price FROM mart.as_incremental NATURAL JOIN mart.as_table NATURAL JOIN mart.as_materialized_view' 7
rows 'SELECT price FROM mart.history WHERE dbt_valid_to IS NOT NULL' 5
