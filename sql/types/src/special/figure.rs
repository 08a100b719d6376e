//! The geometric types.

use super::base_type::{BaseType, Result, mismatch};
use crate::geometry::Figure;
use crate::{CastContext, Datum, PgType, Special, TextStyle, TypeSettings};

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, ty: PgType, _: &TypeSettings) -> Result<Special> {
        Figure::parse(text, ty).map(Special::Figure)
    }

    fn format(&self, value: &Special, style: TextStyle) -> String {
        let Special::Figure(figure) = value else { mismatch() };
        figure.to_text(style)
    }

    fn receive(&self, bytes: &[u8], ty: PgType, _: &TypeSettings) -> Result<Special> {
        self.load(bytes, ty)
    }

    fn store(&self, value: &Special) -> Vec<u8> {
        let Special::Figure(figure) = value else { mismatch() };
        figure.to_bytes()
    }

    fn load(&self, bytes: &[u8], ty: PgType) -> Result<Special> {
        Figure::from_bytes(bytes, ty).map(Special::Figure)
    }

    fn is_ordered(&self) -> bool {
        false
    }

    fn cast_context(&self, from: PgType, to: PgType) -> Option<CastContext> {
        use PgType::{Box, Circle, Lseg, Path, Point, Polygon};
        match (from, to) {
            (Point, Box) | (Path | Box, Polygon) | (Polygon, Path) => Some(CastContext::Assignment),
            (Lseg | Box | Polygon | Circle, Point)
            | (Box, Lseg)
            | (Box | Polygon, Circle)
            | (Polygon | Circle, Box)
            | (Circle, Polygon) => Some(CastContext::Explicit),
            _ => None,
        }
    }

    fn cast(&self, value: &Datum, to: PgType, _: &TypeSettings) -> Result<Datum> {
        let Some(Special::Figure(figure)) = value.as_special() else { mismatch() };
        Ok(Special::Figure(figure.cast(to)?).into())
    }
}
