//! The declaration of an extension.

use sql_types::PgType;

use crate::Function;

/// The OIDs of the pseudo-types that input and output functions are declared with.
const CSTRING: u32 = 2275;
const INTERNAL: u32 = 2281;

/// An extension that is compiled into the server.
pub struct Extension {
    /// Its name.
    pub name: &'static str,
    /// The version whose interface it follows.
    pub version: &'static str,
    /// Its description in `pg_available_extensions`.
    pub comment: &'static str,
    /// Nodes of cluster version 4 do not have it.
    pub needs_version_5: bool,
    /// The extensions that must be installed first.
    pub requires: &'static [&'static str],
    /// DDL that creates ordinary objects, which become its members.
    pub script: Option<&'static str>,
    /// Its base types.
    pub types: &'static [ExtensionType],
    /// Its functions, in groups. Add new ones at the end, because their OIDs follow from their positions.
    pub(crate) function_groups: &'static [&'static [Function]],
    /// The names of further functions, separated by spaces. The engine implements them, or refuses them by name.
    pub(crate) other_functions: &'static str,
    /// The names of the functions that it has gained since cluster version 5. Users may have functions of those names.
    pub(crate) added_functions: &'static str,
    /// The names of the functions behind operators and syntax that PostgreSQL's extension lacks or names differently.
    pub(crate) internal_functions: &'static str,
    /// The OID of its first [`Member`].
    pub(crate) first_oid: u32,
}

/// A base type of an extension.
pub struct ExtensionType {
    /// The type.
    pub ty: PgType,
    /// The names of its input, output, receive and send functions, by which some drivers recognize it.
    pub io_functions: [&'static str; 4],
}

/// A function or an operator, as the system catalogs list it.
pub struct Member {
    /// Its OID, which is the same in all databases.
    pub oid: u32,
    /// Its name or symbol.
    pub name: &'static str,
    /// The OIDs of its argument types.
    pub args: Vec<u32>,
    /// The OID of its result type.
    pub result: u32,
    /// Its declaration. Input and output functions have none.
    pub function: Option<&'static Function>,
    /// For an operator, the OID of its function.
    pub operator_of: Option<u32>,
}

impl Extension {
    /// An extension without objects.
    pub(crate) const fn new(name: &'static str, version: &'static str, comment: &'static str) -> Extension {
        Extension {
            name,
            version,
            comment,
            needs_version_5: true,
            requires: &[],
            script: None,
            types: &[],
            function_groups: &[],
            other_functions: "",
            added_functions: "",
            internal_functions: "",
            first_oid: 0,
        }
    }

    /// Its types and their array types.
    pub fn pg_types(&self) -> impl Iterator<Item = PgType> + use<> {
        self.types.iter().flat_map(|own| [own.ty].into_iter().chain(own.ty.array()))
    }

    /// Those of its types whose names no user's type in its schema may have. Users could take the names of later ones.
    pub fn reserved_types(&self) -> impl Iterator<Item = PgType> + use<> {
        self.pg_types().filter(|ty| !ty.needs_version_6())
    }

    /// The functions that its module implements.
    pub fn functions(&self) -> impl Iterator<Item = &'static Function> + use<> {
        self.function_groups.iter().copied().flatten()
    }

    /// The names of all its functions, wherever they are implemented.
    pub fn function_names(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.functions().map(|function| function.name).chain(self.other_functions.split_whitespace())
    }

    /// Whether no user's function in its schema may have this signature. Earlier releases allowed that for their extensions.
    pub fn reserves(&self, name: &str, args: &[PgType]) -> bool {
        self.came_with(name) && self.functions().any(|function| function.name == name && function.args == args)
    }

    /// Whether it had a function of this name as soon as it could be installed, so that no upgrade has added that.
    pub fn came_with(&self, function: &str) -> bool {
        self.needs_version_5 && self.added_functions.split_whitespace().all(|added| added != function)
    }

    /// Whether PostgreSQL's extension may lack this function, or give it another signature. Types' I/O functions count too.
    pub fn is_internal(&self, function: &str) -> bool {
        self.internal_functions.split_whitespace().any(|internal| internal == function)
            || self.types.iter().any(|own| own.io_functions.contains(&function))
    }

    /// Its functions and operators.
    pub fn members(&self) -> Vec<Member> {
        let mut members = Vec::new();
        let mut add = |name, args, result, function, operator_of| {
            let oid = self.first_oid + members.len() as u32;
            members.push(Member { oid, name, args, result, function, operator_of });
            oid
        };

        // Added types come last, so that older members keep their OIDs.
        let (added, original): (Vec<_>, Vec<_>) = self.types.iter().partition(|own| own.ty.needs_version_6());
        for (name, (argument, result)) in original.into_iter().flat_map(ExtensionType::signatures) {
            add(name, vec![argument], result, None, None);
        }

        for function in self.functions() {
            let args = Vec::from_iter(function.args.iter().map(|ty| ty.oid()));
            let oid = add(function.name, args.clone(), function.result.oid(), Some(function), None);
            for symbol in function.operators {
                add(*symbol, args.clone(), function.result.oid(), Some(function), Some(oid));
            }
        }

        for (name, (argument, result)) in added.into_iter().flat_map(ExtensionType::signatures) {
            add(name, vec![argument], result, None, None);
        }
        members
    }
}

impl ExtensionType {
    /// Its input and output functions, with the OIDs of their argument and result types.
    fn signatures(&self) -> impl Iterator<Item = (&'static str, (u32, u32))> + use<> {
        let own = self.ty.oid();
        self.io_functions.into_iter().zip([(CSTRING, own), (own, CSTRING), (INTERNAL, own), (own, PgType::Bytea.oid())])
    }
}
