/**
 * Code of the page from whichever replica gives it. The browser asks the page's own origin alone, which may be silent, or gone for good; every replica of the
 * same version has the same files, and their names hold their hashes.
 */
import { homeAddress } from './navigate';
import { createSessionMemory } from './session/session-memory';

const CODE = './_next/static/';
/** Longer than a replica takes that is well. */
const ANSWER_MS = 5_000;

/** Addresses of all scripts that this page has asked for. */
export const askedScripts = (): readonly string[] =>
  [...document.querySelectorAll(`script[src^="${CODE}"]`)].flatMap((script) => script.getAttribute('src') ?? []);

/** Fetches these from any replica that is known, and runs them. Never throws: what nobody gives is missing still. */
export const runFromAnywhere = async (paths: readonly string[]): Promise<void> => {
  const { replicas } = createSessionMemory(
    () => sessionStorage,
    () => localStorage,
  );
  const homes = [...new Set([...replicas(), homeAddress()])];
  await Promise.all(paths.map((path) => fetchAny(path, homes).then((text) => run(path, text)))).catch(() => undefined);
};

/** Throws when none of them has it in time. */
const fetchAny = (path: string, homes: readonly string[]): Promise<string> => {
  const signal = AbortSignal.timeout(ANSWER_MS);
  return Promise.any(
    homes.map(async (home) => {
      const answer = await fetch(home + path.slice(1), { credentials: 'omit', signal });
      if (!answer.ok) throw new Error(`failed to fetch ${path} from ${home}`);
      return answer.text();
    }),
  );
};

const run = (path: string, text: string): Promise<void> =>
  new Promise((resolve) => {
    const address = URL.createObjectURL(new Blob([text], { type: 'text/javascript' }));
    const script = document.createElement('script');
    const end = (): void => {
      URL.revokeObjectURL(address);
      resolve();
    };
    script.addEventListener('load', end);
    script.addEventListener('error', end);
    script.src = address;
    document.head.append(script);
    // It is on its way by now; by this name it tells the bundler's runtime which file it is, which then looks for it no more.
    script.setAttribute('src', path);
  });
