/**
 * The room `access`: users, passwords, second factors, passkeys, sessions, API tokens, set-up. It says who a caller is and lets people in; what a caller
 * may do is declared by each procedure and checked at the edge, and what was done is written down by the room `audit`. It never stores or logs
 * a secret that opens anything. How it holds under attack, crash and partition: DESIGN.md.
 */

import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { formatSetupSecret, parseSetupSecret } from '@quorate/core/access/secret';
import type { SessionAnswer } from '@quorate/core/api/session';
import type { OidcConfig } from '@quorate/core/config/oidc-schema';
import type { RecordEvent } from '@quorate/core/events/event';
import { TOKEN_SECRET_BYTES } from '@quorate/core/join/token';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import { createApiTokens } from './api-tokens/api-tokens';
import { createAccessCache } from './authentication/access-cache';
import { type AccessView, createAccessView } from './authentication/access-view';
import { createAuthenticate, isDigestOf, sha256 } from './authentication/authenticate';
import { createLastUsed } from './authentication/last-used';
import type { AccessKeyPort } from './sessions/signed-secrets';
import type { AccessStores } from './stores';
import type { PasswordHasher } from './users/password-hash';
import { createPeople } from './users/people';
import type { SetupStore } from './users/setup-store';
import type { UsersStore } from './users/store';

export type AccessDeps = {
  readonly stores: AccessStores;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Null while this replica does not hold the cluster key: as a learner, or before it fetched it. */
  readonly key: AccessKeyPort;
  readonly dataDir: string;
  readonly clusterId: string;
  readonly memberName: string;
  /** Replicas where a session may go on. */
  readonly replicas: () => SessionAnswer['replicas'];
  /** The identity provider; undefined: passwords alone. */
  readonly oidc?: OidcConfig | undefined;
  /** For requests to the identity provider. */
  readonly proxySettings: ProxySettings;
  /** Below it a passkey works at every name; undefined: only at the one where it was made. */
  readonly passkeyDomain?: string | undefined;
  readonly recordEvent?: RecordEvent;
  /** Shown to whoever started the replica at a terminal. */
  readonly announceSetup: (notice: { readonly secret: string; readonly file: string }) => void;
  /** Since when the present data are served here, where a restore put them in place; absent: ever since. */
  readonly dataSinceMs?: number | undefined;
  /** Life of an access token, milliseconds; default ACCESS_TOKEN_MS. Tests let it run out sooner. */
  readonly accessTokenMs?: number | undefined;
  /** Tests hash with less work. */
  readonly hasher?: PasswordHasher;
};

const UNKNOWN_SECONDS = 30;

export const createAccessRoom = (deps: AccessDeps) => {
  const { clock, logger, key, stores } = deps;
  const { users, sessions, apiTokens } = stores;
  const view = createAccessView({ records: stores.records, clock, logger });
  const cache = createAccessCache({ view, dataDir: deps.dataDir, clusterId: deps.clusterId, logger });
  const lastUsed = createLastUsed({ view, sessions, apiTokens, clock, logger, mayWrite: () => key() !== null });
  const setupSecret = createSetupSecret({ ...deps, store: stores.setup, users, view, announce: deps.announceSetup });
  let following: ReturnType<typeof view.start> | null = null;
  return {
    authenticate: createAuthenticate({
      view,
      key,
      clock,
      sessions,
      lastUsed,
      dataSinceMs: deps.dataSinceMs,
      accessTokenMs: deps.accessTokenMs,
    }),
    ...createPeople({ stores, view, lastUsed, key, clock, logger, replicas: deps.replicas, ...signInDeps(deps) }),
    apiTokens: createApiTokens({ view, store: apiTokens, lastUsed, clock }),
    /** What the last run knew, before etcd answers. */
    loadCache: cache.load,
    /** Follows etcd and keeps the cache; ends with the signal. */
    start: (signal: AbortSignal): void => {
      following = view.start(signal);
      cache.start(signal);
      lastUsed.start(signal);
      void setupSecret.removeWhenUsed(signal);
    },
    /** Now that etcd answers: resolves when all that it holds is known here, or after a second; where not even the cache has told anything, after 30. */
    catchUp: async (signal: AbortSignal): Promise<void> => {
      following?.wake();
      await view.settle(1n, signal);
      // Tens of thousands of records take seconds.
      for (let waited = 1; waited < UNKNOWN_SECONDS && !view.isKnown() && !signal.aborted; waited += 1)
        await view.settle(1n, signal);
    },
    /** As a voter: makes the set-up secret where it is needed. */
    ensureSetup: setupSecret.ensure,
    flushLastUses: lastUsed.flush,
  };
};

const signInDeps = ({
  hasher,
  accessTokenMs,
  oidc,
  passkeyDomain,
  proxySettings,
  replicas,
  recordEvent = () => undefined,
}: AccessDeps) => ({
  passkeyDomain,
  hasher,
  accessTokenMs,
  oidc: {
    config: oidc,
    proxySettings,
    recordEvent,
    publicUrls: () => replicas().flatMap(({ publicUrl }) => (publicUrl === null ? [] : [publicUrl])),
  },
});

export type AccessRoom = ReturnType<typeof createAccessRoom>;

/**
 * The set-up secret: made by the first replica of a cluster without users, good for one administrator. Its plaintext lies in one file (0600)
 * and never in a log; the cluster keeps its SHA-256 until set-up removes it in the transaction that makes the administrator.
 */
type SetupSecretDeps = {
  readonly store: SetupStore;
  readonly users: Pick<UsersStore, 'admins'>;
  readonly view: Pick<AccessView, 'hasAdmin' | 'version'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
  readonly dataDir: string;
  readonly memberName: string;
  /** Told once per start while set-up is still to be done and the secret lies on this host. */
  readonly announce: (notice: { readonly secret: string; readonly file: string }) => void;
};

const createSetupSecret = (deps: SetupSecretDeps) => {
  const { store, logger } = deps;
  const file = join(deps.dataDir, 'setup-secret');
  const kept = async (): Promise<string | null> => parseSetupSecret((await readFileIfExists(file)) ?? '');

  return {
    /** Makes the secret when the cluster has neither users nor a secret. The file is written first, so that a crash in between loses nothing. */
    ensure: async (signal: AbortSignal): Promise<void> => {
      if ((await deps.users.admins(signal)) !== null) return removeFile(file);
      let row = (await store.get({ signal }))?.value ?? null;
      const secret = (await kept()) ?? formatSetupSecret(randomBytes(TOKEN_SECRET_BYTES));
      if (row === null) {
        await writeFileAtomic(file, `${secret}\n`, { mode: 0o600 });
        const made = {
          v: 1 as const,
          sha256: sha256(secret).toString('hex'),
          createdAtMs: deps.clock.now(),
          createdBy: deps.memberName,
        };
        row = (await store.create(made, { signal })) ? made : ((await store.get({ signal }))?.value ?? null);
      }
      // Another replica was faster, or set-up was done in this very moment.
      if (row === null) return removeFile(file);
      if (!isDigestOf(row.sha256, secret)) {
        const hint =
          'Use the setup-secret file on the replica that created the secret. If the file is lost, run "quorated init --user NAME" on any replica.';
        logger.info(
          { createdBy: row.createdBy, hint },
          'initial setup is required, and the setup secret is stored on another replica',
        );
        return removeFile(file);
      }
      logger.info({ file }, 'initial setup is required; the setup secret is in this file');
      deps.announce({ secret, file });
    },
    /** Removes the file once there is an administrator, made wherever it was. Ends with the signal. */
    removeWhenUsed: async (signal: AbortSignal): Promise<void> => {
      for await (const _ of deps.view.version.watch(signal)) {
        if (!deps.view.hasAdmin()) continue;
        await removeFile(file).catch((error: unknown) =>
          logger.warn({ err: error, file }, 'failed to delete the setup secret file after setup'),
        );
        return;
      }
    },
  };
};

/** The part of the module that the API exposes. */
export type AccessPorts = Pick<AccessRoom, 'account' | 'apiTokens' | 'authenticate' | 'session' | 'sessions' | 'users'>;
