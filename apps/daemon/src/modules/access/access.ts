/**
 * The access service manages users, passwords, two-factor authentication, passkeys, sessions, API tokens and the
 * initial setup. It only authenticates callers: the API layer enforces the role that each procedure declares, and the
 * audit module records what was done. The service never logs a secret or stores one in etcd as plaintext. DESIGN.md
 * describes its behavior under attacks, crashes and network partitions.
 */

import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { formatSetupSecret, parseSetupSecret } from '@quorate/core/access/secret';
import type { SessionResponse } from '@quorate/core/api/session';
import type { OidcConfig } from '@quorate/core/config/oidc-schema';
import type { RecordEvent } from '@quorate/core/events/event';
import { TOKEN_SECRET_BYTES } from '@quorate/core/join/token';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import { createApiTokensService } from './api-tokens/api-tokens';
import { createAccessCache } from './authentication/access-cache';
import { type AccessView, createAccessView } from './authentication/access-view';
import { createAuthenticator, isDigestOf, sha256 } from './authentication/authenticate';
import { createCredentialGate } from './authentication/credential-gate';
import { createLastUsedTracker } from './authentication/last-used';
import type { AccessKeyGetter } from './authentication/signed-secrets';
import type { SetupStore } from './definitions/setup';
import type { UsersStore } from './definitions/user';
import { createRoleCheck } from './project-members/role-check';
import { createProjectMembersService } from './project-members/service';
import type { AccessStores } from './stores';
import { createUserServices } from './user-services';
import type { PasswordHasher } from './users/password-hash';

export type AccessDeps = {
  readonly stores: AccessStores;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Returns the cluster key, or null if this replica is a learner or has not fetched the key yet. */
  readonly key: AccessKeyGetter;
  readonly dataDir: string;
  readonly clusterId: string;
  readonly memberName: string;
  /** Lists the replicas on which a client can continue its session. */
  readonly replicas: () => SessionResponse['replicas'];
  /** Returns the identity provider's configuration, or undefined if single sign-on is disabled. */
  readonly oidc?: () => OidcConfig | undefined;
  /** The proxy settings for requests to the identity provider. */
  readonly proxySettings: ProxySettings;
  /**
   * Returns the domain on whose subdomains a passkey works. If undefined, a passkey works only on the host name where it was
   * registered.
   */
  readonly passkeyDomain?: () => string | undefined;
  readonly recordEvent?: RecordEvent;
  /** Shows the setup secret to the operator who started the replica in a terminal. */
  readonly announceSetup: (notice: { readonly secret: string; readonly file: string }) => void;
  /** The time at which a restore replaced this replica's data, in Unix milliseconds, if there was a restore. */
  readonly dataSinceMs?: number | undefined;
  /**
   * True if this replica has just switched to restored data, which may still contain revoked credentials. No credential
   * is then accepted until `start` has been called and the view has been loaded from etcd.
   */
  readonly awaitsRestore?: boolean | undefined;
  /** The lifetime of an access token. Defaults to `ACCESS_TOKEN_MS`. Tests use a shorter one. */
  readonly accessTokenMs?: number | undefined;
  /** Replaces the password hasher. Tests use a cheaper one. */
  readonly hasher?: PasswordHasher;
};

const MAX_INITIAL_LOAD_SECONDS = 30;

/** Creates the access service. Call `start` to begin loading and watching its records. */
export const createAccessService = (deps: AccessDeps) => {
  const { clock, logger, key, stores } = deps;
  const { users, sessions, apiTokens } = stores;
  const view = createAccessView({ records: stores.records, clock, logger });
  const cache = createAccessCache({ view, dataDir: deps.dataDir, clusterId: deps.clusterId, logger });
  const lastUsed = createLastUsedTracker({ view, sessions, apiTokens, clock, logger, mayWrite: () => key() !== null });
  const setupSecret = createSetupSecretManager({
    ...deps,
    store: stores.setup,
    users,
    view,
    announce: deps.announceSetup,
  });
  const checkRoles = createRoleCheck(stores.projectMembers);
  const gate = createCredentialGate(view, deps);
  return {
    /** Returns true until the credentials of restored data can be trusted. */
    isAwaitingRestore: gate.isAwaitingRestore,
    /** Returns the error with which a restore or `blockCredentials` rejects all credentials, or null. */
    getBlockReason: gate.getBlockReason,
    /** Rejects all credentials with the given error until the returned function is called. */
    blockCredentials: gate.block,
    authenticate: createAuthenticator({
      view: { ...view, isKnown: () => view.isKnown() && !gate.isBlocked() },
      getBlockReason: gate.getBlockReason,
      key,
      clock,
      sessions,
      lastUsed,
      get dataSinceMs() {
        return gate.getDataSinceMs();
      },
      accessTokenMs: deps.accessTokenMs,
    }),
    ...createUserServices({
      stores,
      view,
      lastUsed,
      key,
      clock,
      logger,
      checkRoles,
      replicas: deps.replicas,
      ...toSignInDeps(deps),
    }),
    apiTokens: createApiTokensService({ view, store: apiTokens, lastUsed, clock, checkRoles }),
    projectMembers: createProjectMembersService({ view, stores, clock, checkRoles }),
    /** Loads the view from the cache file, so that callers can be authenticated before etcd is available. */
    loadCache: cache.load,
    /** Starts watching etcd, updating the cache file and saving last-used times, until `signal` aborts. Idempotent. */
    start: (signal: AbortSignal): void => {
      if (gate.getWatchLoop() !== null) return;
      gate.startWatch(signal);
      cache.start(signal);
      lastUsed.start(signal);
      void setupSecret.removeWhenUsed(signal);
    },
    /**
     * Waits for the view to load after etcd has become available. Waits at most one second if the view was loaded from
     * the cache file, and at most 30 seconds if the view is still empty.
     */
    catchUp: async (signal: AbortSignal): Promise<void> => {
      const watchLoop = gate.getWatchLoop();
      if (watchLoop === null) return;
      watchLoop.wake();
      await view.waitForRevision(1n, signal);
      // Reading tens of thousands of records takes several seconds.
      const isLoaded = (): boolean => view.isKnown() && !gate.isAwaitingRestore();
      for (let waited = 1; waited < MAX_INITIAL_LOAD_SECONDS && !isLoaded() && !signal.aborted; waited += 1)
        await view.waitForRevision(1n, signal);
    },
    /** Creates the setup secret if the cluster has no administrator yet. Must be called on a voter. */
    ensureSetup: setupSecret.ensure,
    flushLastUses: lastUsed.flush,
  };
};

const toSignInDeps = ({
  hasher,
  accessTokenMs,
  oidc = () => undefined,
  passkeyDomain = () => undefined,
  proxySettings,
  replicas,
  recordEvent = () => undefined,
}: AccessDeps) => ({
  passkeyDomain,
  hasher,
  accessTokenMs,
  oidc: {
    getConfig: oidc,
    proxySettings,
    recordEvent,
    publicUrls: () => replicas().flatMap(({ publicUrl }) => (publicUrl === null ? [] : [publicUrl])),
  },
});

export type AccessService = ReturnType<typeof createAccessService>;

type SetupSecretDeps = {
  readonly store: SetupStore;
  readonly users: Pick<UsersStore, 'admins'>;
  readonly view: Pick<AccessView, 'hasAdmin' | 'version'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
  readonly dataDir: string;
  readonly memberName: string;
  /** Called once per start if the setup is not complete and the secret is stored on this host. */
  readonly announce: (notice: { readonly secret: string; readonly file: string }) => void;
};

/**
 * Manages the one-time secret for creating the first administrator. The first replica of a new cluster generates the
 * secret and writes it to a file with mode 0600, never to a log. etcd stores its SHA-256 digest until the transaction
 * that creates the administrator deletes it.
 */
const createSetupSecretManager = (deps: SetupSecretDeps) => {
  const { store, logger } = deps;
  const file = join(deps.dataDir, 'setup-secret');
  const readSecretFile = async (): Promise<string | null> => parseSetupSecret((await readFileIfExists(file)) ?? '');

  return {
    /**
     * Creates the secret if the cluster has neither an administrator nor a secret. The file is written before the
     * digest, so that a crash between the two steps does not lose the secret.
     */
    ensure: async (signal: AbortSignal): Promise<void> => {
      if ((await deps.users.admins(signal)) !== null) return removeFile(file);
      let record = (await store.get({ signal }))?.value ?? null;
      const secret = (await readSecretFile()) ?? formatSetupSecret(randomBytes(TOKEN_SECRET_BYTES));
      if (record === null) {
        await writeFileAtomic(file, `${secret}\n`, { mode: 0o600 });
        const newRecord = {
          v: 1 as const,
          sha256: sha256(secret).toString('hex'),
          createdAtMs: deps.clock.now(),
          createdBy: deps.memberName,
        };
        record = (await store.create(newRecord, { signal }))
          ? newRecord
          : ((await store.get({ signal }))?.value ?? null);
      }
      // Another replica created a secret first, and the setup has just been completed with it.
      if (record === null) return removeFile(file);
      if (!isDigestOf(record.sha256, secret)) {
        const hint =
          'Use the setup-secret file on the host that created the secret. If the file is lost, run "quorated init --user NAME" on any host.';
        logger.info(
          { createdBy: record.createdBy, hint },
          'initial setup is required, and the setup secret is stored on another replica',
        );
        return removeFile(file);
      }
      logger.info({ file }, 'initial setup is required; the setup secret is in this file');
      deps.announce({ secret, file });
    },
    /** Deletes the secret file once an administrator was created on any replica. Stops when `signal` aborts. */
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
