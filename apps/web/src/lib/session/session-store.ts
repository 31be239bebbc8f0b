import { tryOrNull } from '@quorate/core/errors/attempt';

/**
 * Stores the session data that survives a reload. The tab's storage holds the session transfer code (single use, valid
 * for ten minutes) or a pasted API token. The browser's storage holds the replica URLs, which are not secret. The
 * access token is never stored. If storage is unavailable, nothing survives.
 */
const TRANSFER_CODE_KEY = 'quorate.hand-over';
const API_TOKEN_KEY = 'quorate.api-token';
const HAD_SESSION_KEY = 'quorate.had-session';
const REPLICAS_KEY = 'quorate.replicas';

export type SessionStore = {
  readonly code: () => string | null;
  readonly setCode: (code: string | null) => void;
  readonly token: () => string | null;
  readonly setToken: (token: string | null) => void;
  /**
   * Whether a user was signed in at this origin. Scripts cannot see the HttpOnly cookie, and a refresh request without
   * it would log an error in the console.
   */
  readonly hadSession: () => boolean;
  readonly setHadSession: (had: boolean) => void;
  /** The last known public URLs of the replicas. */
  readonly replicas: () => readonly string[];
  readonly setReplicas: (urls: readonly string[]) => void;
};

/** Creates the store from getters for `sessionStorage` and `localStorage`. The getters may throw. */
export const createSessionStore = (tabStorage: () => Storage, browserStorage: () => Storage): SessionStore => ({
  code: () => read(tabStorage, TRANSFER_CODE_KEY),
  setCode: (code) => write(tabStorage, TRANSFER_CODE_KEY, code),
  token: () => read(tabStorage, API_TOKEN_KEY),
  setToken: (token) => write(tabStorage, API_TOKEN_KEY, token),
  hadSession: () => read(browserStorage, HAD_SESSION_KEY) !== null,
  setHadSession: (had) => write(browserStorage, HAD_SESSION_KEY, had ? 'yes' : null),
  replicas: () => (read(browserStorage, REPLICAS_KEY) ?? '').split(' ').filter((url) => URL.canParse(url)),
  setReplicas: (urls) => write(browserStorage, REPLICAS_KEY, urls.join(' ')),
});

const read = (storage: () => Storage, key: string): string | null => tryOrNull(() => storage().getItem(key));

const write = (storage: () => Storage, key: string, value: string | null): void => {
  try {
    if (value) storage().setItem(key, value);
    else storage().removeItem(key);
  } catch {
    // Storage is unavailable.
  }
};
