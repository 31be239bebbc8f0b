/**
 * Implements the API operations on the cluster-wide backup policy: get, preview, set and reset. Secrets in the policy
 * are encrypted with the cluster key before they are stored, and the API never returns them.
 */

import { isDeepStrictEqual } from 'node:util';
import type {
  BackupPolicy,
  BackupPolicyPreview,
  PreviewBackupPolicy,
  ResetBackupPolicy,
  SetBackupPolicy,
} from '@quorate/core/api/backup-policy';
import { type BackupState, policySecretContext } from '@quorate/core/cluster-backups/snapshots/catalog';
import type { DestinationTest, DestinationTestResult } from '@quorate/core/cluster-backups/snapshots/destination-test';
import type { CatalogView } from '@quorate/core/cluster-backups/snapshots/merge-copies';
import { type BucketAddress, formatBucketLocation } from '@quorate/core/cluster-backups/snapshots/off-site-location';
import { toPlanningPolicy } from '@quorate/core/cluster-backups/snapshots/planning-policy';
import { previewPolicy } from '@quorate/core/cluster-backups/snapshots/preview-policy';
import { findDifferingRules, toRulesText } from '@quorate/core/cluster-backups/snapshots/rules-text';
import { type BackupConfig, type BackupDestination, BackupRulesSchema } from '@quorate/core/config/backup-schema';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import type { Clock } from '@quorate/kit/clock';
import { type ClusterKey, isEncryptedSecret } from '@quorate/pki/secret-cipher';
import { requireConsent } from '../../../platform/consent/consent';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type { MutationContext } from '../../../platform/store/txn';
import { readBackupStates } from './backups';
import type { BackupReplica } from './choose-replica';
import { type ExplicitKeys, isExplicitKey } from './effective-policy';
import type { BackupPolicyStore, FoundBackupPolicy } from './policy-store';
import type { BackupsStore } from './store';

/** The result of a policy change. `before` is null if no policy was set or the policy was unreadable. */
export type PolicyChanged = { readonly before: object | null; readonly after: BackupPolicy };

/** The VMs belong to a higher module, so `main` passes this in. */
export type BucketUsers = {
  /** Returns the names of the VMs whose instant restore reads from an object store. */
  readonly listVmsRestoringFrom: (location: string, signal: AbortSignal) => Promise<readonly string[]>;
};

type PolicyDeps = BucketUsers & {
  readonly policies: Pick<BackupPolicyStore, 'find' | 'put' | 'remove'>;
  readonly store: Pick<BackupsStore, 'list' | 'states'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly getLineage: () => Omit<CatalogView, 'isReachable'>;
  readonly replicas: () => readonly BackupReplica[];
  /** The replica that handles the request: its configuration, its explicitly set keys and its directory. */
  readonly self: {
    readonly replica: string;
    readonly file: BackupConfig;
    readonly explicitKeys: ExplicitKeys;
    readonly dir: () => string;
  };
  /**
   * Returns the reason why a directory cannot be used, as far as this replica can tell, or null if it is acceptable.
   */
  readonly validateDir: (dir: string) => string | null;
  readonly testDestination: (
    replica: string,
    request: DestinationTest,
    signal: AbortSignal,
  ) => Promise<DestinationTestResult>;
  readonly clusterKey: () => ClusterKey | null;
};

export type PolicyEditor = ReturnType<typeof createPolicyEditor>;

export const createPolicyEditor = (deps: PolicyDeps) => ({
  /**
   * Returns the policy and its status on each replica.
   * @throws AppError `RECORD_UNREADABLE` if it cannot be decoded.
   */
  get: async (signal: AbortSignal): Promise<BackupPolicy> => {
    const found = await deps.policies.find(signal);
    if (found?.record === null)
      throw new AppError('RECORD_UNREADABLE', {
        message: 'this version of Quorate cannot read the stored backup policy',
        hint: advice`Run ${step('edit-cluster-backup-policy', null, '--reset')} to revert to the configuration files, then set the policy again.`,
      });
    return describePolicy(deps, found, signal);
  },
  preview: (input: PreviewBackupPolicy, signal: AbortSignal): Promise<BackupPolicyPreview> =>
    preview(deps, input, signal),
  /**
   * Stores the policy.
   * @throws AppError `STALE_EDIT` if `ifMatch` is outdated, `INVALID_INPUT` also if a new destination does not work,
   *   `CLUSTER_KEY_MISSING` if a secret cannot be encrypted,
   *   or `IN_USE` if a VM is being restored from an object store that the change removes.
   */
  set: (input: SetBackupPolicy, mutation: MutationContext): Promise<PolicyChanged> => setPolicy(deps, input, mutation),
  /**
   * Deletes the policy, if there is one.
   * @throws AppError `STALE_EDIT` if `ifMatch` is outdated, or `IN_USE` like `set`.
   */
  reset: (input: ResetBackupPolicy, mutation: MutationContext): Promise<PolicyChanged> =>
    resetPolicy(deps, input, mutation),
});

const NO_POLICY_ETAG = '0';

const setPolicy = async (
  deps: PolicyDeps,
  { ifMatch, acceptConsequences: _, dir, s3, ping_url, ...rules }: SetBackupPolicy,
  mutation: MutationContext,
): Promise<PolicyChanged> => {
  const { actor, idempotency, signal } = mutation;
  // The edit ID is a random 64-bit number that stays the same when the request is retried.
  const edit = idempotency.seed('set backup policy').readBigUInt64BE(0).toString();
  return retryOnConflict({ signal }, async () => {
    const found = await deps.policies.find(signal);
    const before = found?.record ?? null;
    if (before?.edit === edit && idempotency.isRetry)
      return { before: null, after: await describePolicy(deps, found, signal) };
    requireMatch(ifMatch, found);
    const destination = applyDestinationChanges(deps, before?.place ?? {}, { dir, s3, ping_url });
    await requireBucketKept(deps, { before: before?.place?.s3, after: destination.s3 }, mutation);
    await requireUsable(deps, findNewDestinations(before?.place ?? {}, destination), signal);
    const record = {
      ...before,
      v: 1,
      place: destination,
      rules: toRulesText(rules),
      setBy: actor.name,
      setAtMs: deps.clock.now(),
      edit,
    } as const;
    const result = await deps.policies.put(record, found?.modRevision ?? 0n, { signal });
    if (!result.ok) return RETRY;
    return {
      before: toAuditValue(deps, before),
      after: await describePolicy(deps, { modRevision: result.revision, record }, signal),
    };
  });
};

/**
 * Rejects a change that drops the object store of an instant restore. The restore would continue with its retained
 * settings, but the administrator must learn that the old bucket and its key are still needed. VMs that
 * are backed up only to the object store lose their backups with it, which the caller must accept.
 */
const requireBucketKept = async (
  deps: PolicyDeps,
  { before, after }: Record<'before' | 'after', BucketAddress | undefined>,
  mutation: MutationContext,
): Promise<void> => {
  if (before === undefined) return;
  const location = formatBucketLocation(before);
  // One replica with the object store in its configuration file is enough to serve the copies.
  if ([after, deps.self.file.s3].some((s3) => s3 !== undefined && formatBucketLocation(s3) === location)) return;
  const vms = await deps.listVmsRestoringFrom(location, mutation.signal);
  if (vms[0] !== undefined)
    throw new AppError('IN_USE', {
      message: `the object store cannot be changed or removed, because VM ${vms[0]} is still being restored from it`,
      hint: advice`Wait for the copy with ${step('wait-for-vm-restore', vms[0])}. If the object store is lost, delete the VM, undo its restore, or restore another backup in place.`,
      data: { vms },
    });
  if ((after ?? deps.self.file.s3) === undefined) await requireConsent(mutation, { change: { hasObjectStore: false } });
};

/** Settings that do not affect the access to a destination can be changed while that destination is unavailable. */
const findNewDestinations = (before: BackupDestination, { dir, s3 }: BackupDestination): DestinationTest[] => {
  const toAccess = (bucket: BackupDestination['s3']) => ({ ...bucket, continuous: null, encryption: null });
  return [
    ...(dir === undefined || dir === before.dir ? [] : [{ dir }]),
    ...(s3 === undefined || isDeepStrictEqual(toAccess(s3), toAccess(before.s3)) ? [] : [{ s3 }]),
  ];
};

/** Tests each destination on every reachable replica that would use it, because mounts and routes differ. */
const requireUsable = async (deps: PolicyDeps, tests: readonly DestinationTest[], signal: AbortSignal) => {
  if (tests.length === 0) return;
  const states = await readBackupStates(deps, signal);
  const reachable = deps.replicas().flatMap(({ name, isReachable }) => (isReachable ? [name] : []));
  const runs = tests.flatMap((test) => {
    const path = test.dir === undefined ? 's3' : 'dir';
    const isOverridden = (name: string) =>
      states.some(({ replica, explicitKeys = {} }) => replica === name && isExplicitKey(explicitKeys, path));
    const users = reachable.filter((name) => !isOverridden(name));
    return (users.length > 0 ? users : [deps.self.replica]).map(async (replica) => {
      const { problem } = await deps.testDestination(replica, test, signal);
      if (problem === null) return;
      // Clients would repeat a temporary error on every replica.
      throw new AppError('INVALID_INPUT', {
        message: `the policy was not changed, because host ${replica} cannot use the new ${path === 's3' ? 'object store' : 'directory'}: ${problem.message}`,
        hint: problem.hint,
        data: { issues: [{ path, message: `does not work on host ${replica}: ${problem.message}. ${problem.hint}` }] },
      });
    });
  });
  await Promise.all(runs);
};

type DestinationChanges = Pick<SetBackupPolicy, 'dir' | 's3' | 'ping_url'>;

/**
 * Applies changes to the destination settings. Omitted settings, including secrets, are kept. Null removes a setting.
 */
const applyDestinationChanges = (
  deps: PolicyDeps,
  before: BackupDestination,
  { dir, s3, ping_url: pingUrl }: DestinationChanges,
): BackupDestination => {
  const after = { ...before };
  if (dir === null) delete after.dir;
  if (s3 === null) delete after.s3;
  if (pingUrl === null) delete after.ping_url;
  const rejection = dir == null ? null : deps.validateDir(dir);
  if (rejection !== null)
    throw new AppError('INVALID_INPUT', {
      message: `dir ${rejection}`,
      data: { issues: [{ path: 'dir', message: rejection }] },
    });
  if (dir != null) after.dir = dir;
  if (pingUrl != null) after.ping_url = encryptSecret(deps, pingUrl, 'ping');
  if (s3 == null) return after;
  const { secret_access_key: secret, ...rest } = s3;
  const encrypted = secret === undefined ? before.s3?.secret_access_key : encryptSecret(deps, secret, 's3');
  if (encrypted === undefined) {
    const message = 'is required, because no secret access key is stored yet';
    throw new AppError('INVALID_INPUT', {
      message: `s3.secret_access_key ${message}`,
      data: { issues: [{ path: 's3.secret_access_key', message }] },
    });
  }
  return { ...after, s3: { ...rest, secret_access_key: encrypted } };
};

const encryptSecret = ({ clusterKey }: PolicyDeps, secret: string, use: 's3' | 'ping'): string => {
  const key = clusterKey();
  if (key !== null) return key.cipher.encrypt(secret, policySecretContext(use));
  throw new AppError('CLUSTER_KEY_MISSING', {
    message:
      'the backup policy was not changed, because this host does not have the cluster key to encrypt its secrets',
  });
};

/**
 * Decrypts a policy secret. Plaintext, as found in a configuration file, is returned unchanged.
 * @throws AppError `CLUSTER_KEY_MISSING` or `DECRYPTION_FAILED` if the secret cannot be decrypted.
 */
export const decryptPolicySecret = (clusterKey: () => ClusterKey | null, text: string, use: 's3' | 'ping'): string => {
  if (!isEncryptedSecret(text)) return text;
  const key = clusterKey();
  if (key !== null) return key.cipher.decrypt(text, policySecretContext(use)).toString('utf8');
  throw new AppError('CLUSTER_KEY_MISSING', {
    message: 'cannot decrypt a backup setting, because this host does not have the cluster key',
  });
};

const resetPolicy = (
  deps: PolicyDeps,
  { ifMatch }: ResetBackupPolicy,
  mutation: MutationContext,
): Promise<PolicyChanged> =>
  retryOnConflict({ signal: mutation.signal }, async () => {
    const { idempotency, signal } = mutation;
    const found = await deps.policies.find(signal);
    if (found === null && (idempotency.isRetry || ifMatch === undefined))
      return { before: null, after: await describePolicy(deps, null, signal) };
    requireMatch(ifMatch, found);
    await requireBucketKept(deps, { before: found?.record?.place?.s3, after: undefined }, mutation);
    if (found !== null && !(await deps.policies.remove(found.modRevision, { signal })).ok) return RETRY;
    return { before: toAuditValue(deps, found?.record ?? null), after: await describePolicy(deps, null, signal) };
  });

const requireMatch = (ifMatch: string | undefined, found: FoundBackupPolicy | null): void => {
  const etag = found === null ? NO_POLICY_ETAG : (found.record?.edit ?? null);
  if (ifMatch === undefined || ifMatch === etag) return;
  throw new AppError('STALE_EDIT', { message: 'the backup policy was modified by another request', data: { etag } });
};

const redactDestination = (
  { clusterKey }: PolicyDeps,
  { dir, s3, ping_url: pingUrl }: BackupDestination,
): BackupPolicy['place'] => {
  const { secret_access_key: _secret, secret_access_key_path: _path, ...bucket } = s3 ?? {};
  return {
    dir: dir ?? null,
    s3: s3 === undefined ? null : (bucket as NonNullable<BackupPolicy['place']['s3']>),
    pingHost: pingUrl === undefined ? null : getPingHost(clusterKey, pingUrl),
  };
};

/** Returns the host of the ping URL, or a placeholder if the URL cannot be decrypted. */
const getPingHost = (clusterKey: () => ClusterKey | null, encrypted: string): string => {
  try {
    return new URL(decryptPolicySecret(clusterKey, encrypted, 'ping')).host;
  } catch {
    return 'unknown on this host';
  }
};

/** Returns the policy without its secrets, for the audit log. */
const toAuditValue = (deps: PolicyDeps, record: FoundBackupPolicy['record']): object | null =>
  record === null ? null : { ...record.rules, ...redactDestination(deps, record.place ?? {}) };

const describePolicy = async (
  deps: PolicyDeps,
  found: FoundBackupPolicy | null,
  signal: AbortSignal,
): Promise<BackupPolicy> => {
  const { replica: self, file, explicitKeys } = deps.self;
  const states = await readBackupStates(deps, signal);
  const record = found?.record ?? null;
  const localRules = toRulesText(file);
  const files = [
    localRules,
    ...states.flatMap(({ replica, policy, fileRules }) => (replica === self || policy.dir === '' ? [] : [fileRules])),
  ];
  const findState = (replica: string) => states.find((state) => state.replica === replica);
  const getDir = (replica: string): string =>
    replica === self ? deps.self.dir() : (findState(replica)?.policy.dir ?? '');
  const edit = record?.edit ?? null;
  return {
    source: record === null ? 'files' : 'cluster',
    place: redactDestination(deps, record?.place ?? {}),
    rules: record?.rules ?? files.find(({ enabled }) => enabled) ?? localRules,
    differing: record === null ? [...findDifferingRules(files)] : [],
    setAt: record === null ? null : new Date(record.setAtMs).toISOString(),
    setBy: record?.setBy ?? null,
    replicas: deps.replicas().map(({ name, isReachable }) => {
      const dir = getDir(name);
      const followed = findState(name)?.followedEdit ?? null;
      const overrides = Object.entries((name === self ? explicitKeys : findState(name)?.explicitKeys) ?? {}).map(
        ([key, source]) => ({
          key,
          source,
        }),
      );
      return {
        replica: name,
        dir: dir === '' ? null : dir,
        overrides,
        isFollowing: dir === '' || (isReachable && followed === edit),
      };
    }),
    isUnconfirmed: states.some(({ desiredRetention }) => desiredRetention != null),
    etag: edit ?? NO_POLICY_ETAG,
  };
};

const preview = async (
  deps: PolicyDeps,
  { files, ...rules }: PreviewBackupPolicy,
  signal: AbortSignal,
): Promise<BackupPolicyPreview> => {
  const storedStates = await deps.store.states(signal);
  const list = await deps.store.list(signal);
  const replicas = deps.replicas();
  const proposedPolicy = ({ policy, fileRules }: BackupState): BackupState['policy'] =>
    toPlanningPolicy(files ? BackupRulesSchema.parse(fileRules) : rules, policy.dir);
  const { removed, next } = previewPolicy({
    nowMs: deps.clock.now(),
    replicas,
    states: storedStates.map((state) => ({ ...state, policy: proposedPolicy(state) })),
    entries: list.flatMap(({ replica, record }) => (record === null ? [] : [{ replica, record }])),
    view: {
      ...deps.getLineage(),
      isReachable: (replica) => replicas.some(({ name, isReachable }) => name === replica && isReachable),
    },
  });
  return {
    removed: removed.map(({ name, from, isLast }) => ({ name, from: [...from], isLast })),
    next: next.map(({ replica, atMs }) => ({ replica, at: new Date(atMs).toISOString() })),
  };
};
