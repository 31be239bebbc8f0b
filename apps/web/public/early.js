// Runs before the first paint, as a file because the page's policy allows no other inline script.

// Where this page lies: below a path where a proxy puts it there. All its files lie beside this one.
const own = document.currentScript;
window.quorateBelow = new URL('.', own.src).pathname.slice(0, -1);
window.TURBOPACK_CHUNK_BASE_PATH = own.getAttribute('src').replace('early.js', '_next/');

// The chosen theme. Without a stored choice the system decides.
try {
  const theme = localStorage.getItem('quorate.theme');
  if (theme === 'light' || theme === 'dark') document.documentElement.dataset.theme = theme;
} catch {
  // Storage is closed to us: the system's theme stays.
}

// Who is signed in, and how the cluster is: asked while the code of the page is still under way. `src/lib/session/early-answers.ts` takes the answers;
// where there are none, the page asks by itself. A fragment may hold a secret that comes first.
const askEarly = async () => {
  if (
    localStorage.getItem('quorate.had-session') === null ||
    sessionStorage.getItem('quorate.api-token') !== null ||
    location.hash !== ''
  )
    return null;
  const ask = async (path, init) => {
    const answer = await fetch(window.quorateBelow + path, { ...init, signal: AbortSignal.timeout(1_000) });
    return answer.ok ? answer.json() : null;
  };
  const session = await ask('/v1/session/refresh', { method: 'POST' });
  if (session === null) return null;
  const status = await ask('/v1/cluster', { headers: { authorization: `Bearer ${session.accessToken}` } }).catch(
    () => null,
  );
  return { session, status };
};
// The documents need the theme alone.
if (document.currentScript.dataset.for !== 'documents') window.quorateEarlyAnswers = askEarly().catch(() => null);
