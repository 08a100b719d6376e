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
        assert_eq!((settings.style, settings.timeouts), Default::default(), "{}", known.name);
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
