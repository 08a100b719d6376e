//! `async fn` in traits that are used as `dyn Trait`.
//!
//! ```text
//!   async fn get(&self, key: &[u8]) -> Value { … }
//!
//!   fn get<'call>(&'call self, key: &'call [u8]) -> BoxFuture<'call, Value> { Box::pin(async move { … }) }
//! ```
//!
//! The `async-trait` crate gives each reference its own lifetime, and relates them in a `where` clause. Under such a
//! clause rustc does not cache proofs of `Send`, and walks every reachable type again for each nested future. For a
//! method that runs a SQL statement, that takes most of a minute. A single lifetime needs no clause.
//!
//! Traits that other crates declare with `async-trait` must still be implemented with it.

use proc_macro::TokenStream;
use quote::{ToTokens, format_ident, quote};
use syn::visit_mut::{self, VisitMut};
use syn::{Block, FnArg, Item, Lifetime, Pat, ReturnType, Signature, Type, parse_macro_input, parse_quote};

/// Makes the `async` methods of a trait, or of its implementation, return boxed `Send` futures.
#[proc_macro_attribute]
pub fn async_methods(_: TokenStream, item: TokenStream) -> TokenStream {
    let mut item = parse_macro_input!(item as Item);
    Methods.visit_item_mut(&mut item);
    item.into_token_stream().into()
}

/// Rewrites each method, without descending into its body.
struct Methods;

impl VisitMut for Methods {
    fn visit_trait_item_fn_mut(&mut self, method: &mut syn::TraitItemFn) {
        box_future(&mut method.sig, method.default.as_mut());
    }

    fn visit_impl_item_fn_mut(&mut self, method: &mut syn::ImplItemFn) {
        box_future(&mut method.sig, Some(&mut method.block));
    }
}

fn box_future(signature: &mut Signature, body: Option<&mut Block>) {
    if signature.asyncness.take().is_none() {
        return;
    }

    signature.generics.params.insert(0, parse_quote!('call));
    NameLifetimes.visit_signature_mut(signature);

    let output: Type = match &signature.output {
        ReturnType::Default => parse_quote!(()),
        ReturnType::Type(_, output) => (**output).clone(),
    };
    signature.output = parse_quote!(-> ::std::pin::Pin<Box<dyn Future<Output = #output> + Send + 'call>>);

    let Some(body) = body else { return };
    let arguments = move_arguments(signature);
    let statements = &body.stmts;

    // An async block takes its type from its first `return`, so later values are coerced as in a function.
    body.stmts = parse_quote! {
        Box::pin(async move {
            if let Some(output) = None::<#output> {
                return output;
            }
            #(#arguments)*
            #(#statements)*
        })
    };
}

/// Statements that move each argument into the future. As in an `async fn`, even an unused one lives until its end.
fn move_arguments(signature: &mut Signature) -> Vec<impl ToTokens + use<>> {
    let mut statements = Vec::new();
    for (position, argument) in signature.inputs.iter_mut().enumerate() {
        let argument = match argument {
            FnArg::Typed(argument) => argument,
            FnArg::Receiver(syn::Receiver { self_token, .. }) => {
                statements.push(quote!(let _ = &#self_token;));
                continue;
            }
        };
        let name = match &*argument.pat {
            Pat::Ident(binding) => format_ident!("{}", binding.ident.to_string()),
            _ => format_ident!("argument_{position}"),
        };

        let pattern = std::mem::replace(&mut *argument.pat, parse_quote!(#name));
        statements.push(quote!(let #name = #name; let #pattern = #name;));
    }
    statements
}

/// Replaces elided lifetimes by `'call`. Those behind a reference already outlive it, and may be invariant.
struct NameLifetimes;

impl VisitMut for NameLifetimes {
    fn visit_receiver_mut(&mut self, receiver: &mut syn::Receiver) {
        if let syn::ReceiverKind::Reference(_, lifetime @ None, _) = &mut receiver.kind {
            *lifetime = Some(parse_quote!('call));
        }
        visit_mut::visit_receiver_mut(self, receiver);
    }

    fn visit_type_reference_mut(&mut self, reference: &mut syn::TypeReference) {
        reference.lifetime.get_or_insert_with(|| parse_quote!('call));
    }

    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = parse_quote!('call);
        }
    }
}
