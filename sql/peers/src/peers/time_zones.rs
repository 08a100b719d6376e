//! The time zone rules of all nodes. Nodes with different rules can compute different local times.

use futures::future::join_all;
use sql_catalog::peer_message::{Answer, Question};
use sql_error::SqlError;
use sql_types::TimeZoneRules;

use super::{Peer, Peers};

/// How binaries of cluster version 4 refuse the question, and the rules that are compiled into them.
const OLD_REFUSAL: &str = "unknown variant `TimeZoneRules`";
const OLD_VERSION: &str = "2025b";

/// The rules that one node uses.
#[derive(Clone, Debug)]
pub struct NodeTimeZoneRules {
    /// The release of the tz database.
    pub version: String,
    /// `built-in`, or a directory.
    pub source: String,
}

impl NodeTimeZoneRules {
    /// Whether this node uses the same release.
    pub fn agrees(&self) -> bool {
        self.version == TimeZoneRules::current().version()
    }
}

impl Peers {
    /// Each node's ID, with its rules or the reason why it did not answer.
    pub async fn time_zone_rules(&self) -> Vec<(u64, Result<NodeTimeZoneRules, SqlError>)> {
        join_all(self.all().into_iter().map(|peer| self.time_zone_rules_of(peer))).await
    }

    async fn time_zone_rules_of(&self, peer: Peer) -> (u64, Result<NodeTimeZoneRules, SqlError>) {
        let rules = match self.ask(peer, &Question::TimeZoneRules).await {
            Ok(Answer::TimeZoneRules { version, source }) => Ok(NodeTimeZoneRules { version, source }),
            Ok(_) => Err(SqlError::internal("unexpected answer about time zone rules")),
            Err(error) if error.message.contains(OLD_REFUSAL) => {
                Ok(NodeTimeZoneRules { version: OLD_VERSION.to_owned(), source: "built-in".to_owned() })
            }
            Err(error) => Err(error),
        };
        (peer.node_id, rules)
    }
}

pub(super) fn own_rules() -> Answer {
    let rules = TimeZoneRules::current();
    Answer::TimeZoneRules { version: rules.version().to_owned(), source: rules.source().to_owned() }
}
