//! Pinning raw bytes, protobuf messages and JSON.

use bytes::Bytes;
use prost::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::Golden;

impl Golden {
    /// Pins bytes in hexadecimal, and returns them for the caller to decode.
    pub fn bytes<B: AsRef<[u8]>>(&mut self, label: &str, bytes: B) -> B {
        let digits: Vec<String> = bytes.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
        self.text(label, &if digits.is_empty() { "(empty)".to_owned() } else { digits.concat() });
        bytes
    }

    /// Pins a protobuf message, and checks that decoding loses nothing.
    #[inline(never)]
    pub fn message<M: Message + Default>(&mut self, label: &str, message: &M) {
        let bytes = Bytes::from(self.bytes(label, message.encode_to_vec()));
        let decoded = M::decode(bytes.clone()).unwrap_or_else(|error| panic!("{label} does not decode: {error}"));
        assert_eq!(decoded.encode_to_vec(), bytes, "{label} does not decode to its value");
    }

    /// Pins the message that differs from the default in the one field that `set` assigns.
    #[inline(never)]
    pub fn field<M: Message + Default>(&mut self, label: &str, set: fn(&mut M)) {
        let mut message = M::default();
        set(&mut message);

        assert_ne!(message.encode_to_vec(), M::default().encode_to_vec(), "{label} needs a non-default value");
        self.message(label, &message);
    }

    /// Pins the [`variants!`](crate::variants) of a protobuf `oneof`, each inside the message that `wrap` builds.
    pub fn oneof<V, M: Message + Default>(&mut self, wrap: fn(Option<V>) -> M, variants: Vec<(&str, V)>) {
        for (label, variant) in variants {
            self.message(label, &wrap(Some(variant)));
        }
    }

    /// Pins the numbers of the [`variants!`](crate::variants) of a protobuf enumeration.
    pub fn enumeration<V: Copy + Into<i32> + TryFrom<i32> + PartialEq>(&mut self, variants: Vec<(&str, V)>) {
        for (label, variant) in variants {
            let number: i32 = variant.into();
            self.text(label, &number.to_string());
            assert!(V::try_from(number).is_ok_and(|decoded| decoded == variant), "{label} does not decode");
        }
    }

    /// Pins a value's JSON, checks that decoding loses nothing, and returns the value for use in a larger one.
    pub fn json<T: Serialize + DeserializeOwned>(&mut self, label: &str, value: T) -> T {
        let encode = |value: &T| serde_json::to_string(value).unwrap_or_else(|error| panic!("{label}: {error}"));
        let encoded = encode(&value);
        self.text(label, &encoded);

        let decoded = serde_json::from_str(&encoded).unwrap_or_else(|error| panic!("{label} does not decode: {error}"));
        assert_eq!(encode(&decoded), encoded, "{label} does not decode to its value");
        value
    }

    /// Pins the JSON of the [`variants!`](crate::variants) of an enum.
    pub fn json_variants<T: Serialize + DeserializeOwned>(&mut self, variants: Vec<(&str, T)>) {
        for (label, variant) in variants {
            self.json(label, variant);
        }
    }
}
