// Calls to the node, and the session that they run in.
//
// The token is kept in sessionStorage, because a cookie would also be sent to every other port of the host.

const TIMEOUT_MS = 12_000;

class ApiError extends Error {
  constructor(message, status) {
    super(message);
    this.status = status;
  }
}

/** `{ user, token }`, or null. */
export const currentSession = () => JSON.parse(sessionStorage.getItem("session"));

/** `{ reason, isVoluntary }` if a session has ended in this tab, otherwise null. */
export const lastLogOut = () => JSON.parse(sessionStorage.getItem("log-out"));

const rememberLogOut = (details) => sessionStorage.setItem("log-out", JSON.stringify(details));

export async function call(name, body = {}) {
  const session = currentSession();
  const response = await fetch(`api/${name}`, {
    method: "POST",
    headers: { "Content-Type": "application/json", ...(session && { Authorization: `Bearer ${session.token}` }) },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(TIMEOUT_MS),
  }).catch(() => {
    throw new ApiError("this node does not respond; try the console of another node");
  });
  if (response.ok) return response.json();

  const { error } = await response.json().catch(() => ({ error: `HTTP status ${response.status}` }));
  if (response.status === 401 && session && currentSession()) endSession(error);
  throw new ApiError(error, response.status);
}

export async function logIn(credentials) {
  const { token } = await call("login", credentials);
  sessionStorage.setItem("session", JSON.stringify({ user: credentials.user, token }));
  sessionStorage.removeItem("log-out");
}

export async function logOut() {
  rememberLogOut({ isVoluntary: true });
  // If the node is unreachable, the forgotten token expires there by itself.
  await Promise.allSettled([call("logout")]);
  endSession();
}

function endSession(reason) {
  sessionStorage.removeItem("session");
  if (!lastLogOut()) rememberLogOut({ reason });
  // Reloading discards everything that the user has seen.
  location.reload();
}
