/**
 * Loads the dashboard's script chunks from any available replica. The browser requests chunks only from the page's
 * origin, which may be unresponsive or permanently gone. All replicas of the same version serve the same files, and the
 * file names contain content hashes.
 */
import { getHomeUrl } from './navigate';
import { createSessionStore } from './session/session-store';

const CHUNK_PATH_PREFIX = './_next/static/';
/** The timeout for fetching a chunk. A healthy replica responds well within this time. */
const FETCH_TIMEOUT_MS = 5_000;

/** Returns the paths of all script chunks that this page has requested. */
export const listRequestedScripts = (): readonly string[] =>
  [...document.querySelectorAll(`script[src^="${CHUNK_PATH_PREFIX}"]`)].flatMap(
    (script) => script.getAttribute('src') ?? [],
  );

/**
 * Fetches the scripts from any known replica and runs them. Never throws: a script that no replica serves remains
 * unloaded.
 */
export const loadScriptsFromAnyReplica = async (paths: readonly string[]): Promise<void> => {
  const { replicas } = createSessionStore(
    () => sessionStorage,
    () => localStorage,
  );
  const baseUrls = [...new Set([...replicas(), getHomeUrl()])];
  await Promise.all(
    paths.map((path) => fetchFromAnyReplica(path, baseUrls).then((text) => runScript(path, text))),
  ).catch(() => undefined);
};

/** Returns the script from the first replica that serves it. Throws if no replica serves it before the timeout. */
const fetchFromAnyReplica = (path: string, baseUrls: readonly string[]): Promise<string> => {
  const signal = AbortSignal.timeout(FETCH_TIMEOUT_MS);
  return Promise.any(
    baseUrls.map(async (baseUrl) => {
      const response = await fetch(baseUrl + path.slice(1), { credentials: 'omit', signal });
      if (!response.ok) throw new Error(`failed to fetch ${path} from ${baseUrl}`);
      return response.text();
    }),
  );
};

const runScript = (path: string, text: string): Promise<void> =>
  new Promise((resolve) => {
    const blobUrl = URL.createObjectURL(new Blob([text], { type: 'text/javascript' }));
    const script = document.createElement('script');
    const finish = (): void => {
      URL.revokeObjectURL(blobUrl);
      resolve();
    };
    script.addEventListener('load', finish);
    script.addEventListener('error', finish);
    script.src = blobUrl;
    document.head.append(script);
    // The browser has already started to load the blob. The bundler's runtime identifies a chunk by its `src`
    // attribute, so setting the original path makes the runtime treat the chunk as loaded.
    script.setAttribute('src', path);
  });
