//! Binary jsonb against serde_json's trees, on seeded random documents.

use sql::types::{Jsonb, JsonbBuilder, JsonbForm, Numeric, json};

const NUMBERS: [&str; 10] = ["0", "0.00", "1", "1.0", "10", "10.01", "-1.50", "-1.5", "-20", "98765432109876543210.5"];
const STRINGS: [&str; 6] = [r#""""#, r#""a""#, r#""b""#, r#""aa""#, r#""\u00e9""#, r#""\"\\\n\ud83d\ude00""#];

struct Documents(u64);

impl Documents {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) as usize % bound
    }

    fn text(&mut self, depth: usize) -> String {
        let count = self.below(6);
        match self.below(if depth == 0 { 3 } else { 7 }) {
            // Long enough for each width of offsets.
            _ if self.below(200) == 0 => format!("\"{}\"", "x".repeat([250, 65_530][count % 2])),
            0 => ["null", "true", "false"][count % 3].to_owned(),
            1 => NUMBERS[self.below(NUMBERS.len())].to_owned(),
            2 => STRINGS[count].to_owned(),
            3 | 4 => format!("[ {}]", Vec::from_iter((0..count).map(|_| self.text(depth - 1))).join(",")),
            _ => {
                let member = |_| format!("{} :{}", STRINGS[self.below(STRINGS.len())], self.text(depth - 1));
                format!("{{{}}}", Vec::from_iter((0..count).map(member)).join(",\n"))
            }
        }
    }
}

fn parse(text: &str) -> Jsonb {
    text.parse().expect(text)
}

#[test]
fn documents_keep_their_parts_and_damage_is_detected() {
    let mut documents = Documents(58);
    for _ in 0..300 {
        let text = documents.text(3);
        let (value, model) = (parse(&text), json::parse(&text).expect("JSON"));
        assert_eq!(json::parse(&value.root().to_text()).expect("JSON"), model);

        for (key, member) in model.as_object().into_iter().flatten() {
            assert_eq!(value.root().member(key).map(Jsonb::from), Some(parse(&member.to_string())));
        }
        for (index, element) in (0..).zip(model.as_array().into_iter().flatten()) {
            assert_eq!(value.root().element(index).map(Jsonb::from), Some(parse(&element.to_string())));
        }
        for form in [JsonbForm::Text, JsonbForm::Binary] {
            assert_eq!(Jsonb::from_stored(&value.to_stored(form)).as_ref(), Some(&value));
        }

        let mut stored = value.to_stored(JsonbForm::Binary);
        let at = documents.below(stored.len());
        assert_eq!(Jsonb::from_stored(&stored[..at]), None);
        stored[at] ^= 1 << documents.below(8);
        assert_eq!(Jsonb::from_stored(&stored), None);
    }
}

#[test]
fn numbers_compare_as_numerics() {
    let numeric = |text: &str| text.parse::<Numeric>().expect(text);
    for a in NUMBERS {
        for b in NUMBERS {
            assert_eq!(parse(a).root().compare(parse(b).root()), numeric(a).cmp(&numeric(b)), "{a} and {b}");
        }
    }
}

#[test]
fn stored_text_may_be_deeper_than_input() {
    let deepest = "[".repeat(5_000) + &"]".repeat(5_000);
    assert_eq!(parse(&deepest).root().to_text(), deepest);

    let deep = format!("[{deepest}]");
    assert_eq!(deep.parse::<Jsonb>().expect_err("too deep").code, "54001");
    assert_eq!(Jsonb::from_stored(deep.as_bytes()).expect("readable").root().to_text(), deep);
}

#[test]
fn built_values_are_limited_like_statements() {
    let nested = |depth: usize| {
        JsonbBuilder::build(|out| {
            (0..depth).for_each(|_| out.begin_array());
            Ok(())
        })
    };
    for depth in [128, 255, 256, 5_000] {
        let value = nested(depth).expect("within the limit");
        assert_eq!(value.root().to_text(), "[".repeat(depth) + &"]".repeat(depth));
        for form in [JsonbForm::Text, JsonbForm::Binary] {
            assert_eq!(Jsonb::from_stored(&value.to_stored(form)).as_ref(), Some(&value));
        }
    }
    assert_eq!(nested(5_001).expect_err("too deep").code, "54001");
}
