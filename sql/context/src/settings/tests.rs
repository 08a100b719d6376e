use super::*;

#[test]
fn every_setting_is_found_and_shows_its_default_as_it_is_given() {
    for known in definitions() {
        assert_eq!(definition(&known.name.to_uppercase()).map(|found| found.name), Some(known.name));
        let mut settings = Settings::default();
        match settings.put(known.name, known.default) {
            Err(error) => assert_eq!(error.code, "55P02", "{}", known.name),
            Ok(()) => assert_eq!(settings.changed(known.name), None, "{}", known.name),
        }
        assert_eq!((settings.style, settings.timeouts, settings.tcp), Default::default(), "{}", known.name);
    }
}

#[test]
fn times_are_read_and_shown_as_postgresql_does() {
    let mut settings = Settings::default();
    for (text, ms, shown) in [
        ("250", 250, "250ms"),
        (" 1.5 s", 1_500, "1500ms"),
        ("90s", 90_000, "90s"),
        ("120s", 120_000, "2min"),
        ("1h", 3_600_000, "1h"),
        ("1d", 86_400_000, "1d"),
        ("900us", 1, "1ms"),
    ] {
        settings.put("lock_timeout", text).expect(text);
        assert_eq!(settings.timeouts.lock, Some(Duration::from_millis(ms)), "{text}");
        assert_eq!(settings.show("lock_timeout").ok(), Some(shown));
    }
    for text in ["", "-1", "1 week", "s", "1.2.3", "30d", "1MB"] {
        assert_eq!(settings.put("lock_timeout", text).expect_err(text).code, "22023");
    }
}

#[test]
fn the_frequent_ones_begin_at_their_defaults_and_follow_changes() {
    let mut settings = Settings::default();
    definitions().for_each(|known| settings.tell(known.name, known.default));
    assert_eq!(settings.frequent, Frequent::default());
    for (name, value) in [
        ("Application_Name", "app"),
        ("DEFAULT_TRANSACTION_ISOLATION", "Read Committed"),
        ("default_transaction_read_only", "yes"),
        ("default_transaction_deferrable", "1"),
        ("default_transaction_priority", "HIGH"),
        ("consistency", "Linearizable"),
        ("admission_control", "false"),
        ("vectorize", "ALWAYS"),
        ("postgresql_version", "18"),
    ] {
        settings.put(name, value).unwrap();
    }
    let shown_modes = Modes { priority: Priority::Low, ..Modes::default() };
    shown_modes.as_settings().into_iter().for_each(|(name, value)| settings.tell(name, value));
    let default_modes =
        Modes { isolation: IsolationLevel::ALL[2], is_read_only: true, is_deferrable: true, priority: Priority::High };
    let expected = Frequent {
        logs_statements: false,
        logs_durations: false,
        logs_slow_statements: false,
        traces_statements: false,
        track: Track::Top,
        tracks_utility: true,
        tracks_counts: true,
        track_functions: TrackFunctions::None,
        postgres_version: PostgresVersion::V18,
        application_name: "app".to_owned(),
        default_modes,
        shown_modes,
        is_relaxed: true,
        has_admission_control: false,
        vectorize: Vectorize::Always,
    };
    assert_eq!(settings.frequent, expected);
}
