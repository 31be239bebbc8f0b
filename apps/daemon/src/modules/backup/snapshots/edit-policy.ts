/**
 * What people ask of the policy of backups: look at it, see what another one would do, set it for the whole cluster, go back to the files. Its secrets are
 * sealed with the cluster key before they are written, and leave this room no more.
 */
import type {
  BackupPolicy,
  BackupPolicyPreview,
  PreviewBackupPolicy,
  ResetBackupPolicy,
  SetBackupPolicy,
} from '@quorate/core/api/backup-policy';
import type { BackupState } from '@quorate/core/backup/catalogue';
import type { CatalogueView } from '@quorate/core/backup/merge-copies';
import { planningPolicyOf } from '@quorate/core/backup/planning-policy';
import { previewPolicy } from '@quorate/core/backup/preview-policy';
import { differingRules, rulesTextOf } from '@quorate/core/backup/rules-text';
import { type BackupConfig, type BackupPlace, BackupRulesSchema } from '@quorate/core/config/backup-schema';
import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import { type ClusterKey, isSealed } from '@quorate/pki/seal';
import type { Change } from '../../../platform/store/txn';
import { statesNow } from './backups';
import type { ReplicaNow } from './choose-replica';
import type { SaidHere } from './policy-here';
import type { BackupPolicyStore, FoundBackupPolicy } from './policy-store';
import type { BackupsStore } from './store';

/** `before` null: none was set, or none that could be read. */
export type PolicyChanged = { readonly before: object | null; readonly after: BackupPolicy };

type PolicyDeps = {
  readonly policies: Pick<BackupPolicyStore, 'find' | 'put' | 'remove'>;
  readonly store: Pick<BackupsStore, 'list' | 'states'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly view: () => Omit<CatalogueView, 'isReachable'>;
  readonly replicas: () => readonly ReplicaNow[];
  /** The replica that answers: what its configuration says, and the directory that it uses. */
  readonly self: {
    readonly replica: string;
    readonly file: BackupConfig;
    readonly said: SaidHere;
    readonly dir: () => string;
  };
  /** Why the replicas cannot use this directory, as far as it can be told here; null: they can. */
  readonly refusalOfDir: (dir: string) => string | null;
  readonly clusterKey: () => ClusterKey | null;
};

export type PolicyEditor = ReturnType<typeof createPolicyEditor>;

export const createPolicyEditor = (deps: PolicyDeps) => ({
  /** Throws RECORD_UNREADABLE. */
  get: async (signal: AbortSignal): Promise<BackupPolicy> => {
    const found = await deps.policies.find(signal);
    if (found?.row === null)
      throw new AppError('RECORD_UNREADABLE', {
        message: 'this version of Quorate cannot read the stored backup policy',
        hint: 'Run "quorate backup policy reset" to revert to the configuration files, then set the policy again.',
      });
    return describePolicy(deps, found, signal);
  },
  preview: (input: PreviewBackupPolicy, signal: AbortSignal): Promise<BackupPolicyPreview> =>
    preview(deps, input, signal),
  /** Throws STALE_EDIT, INVALID_INPUT, CLUSTER_KEY_MISSING where there is a secret and nothing to seal it with. */
  set: (input: SetBackupPolicy, changing: Change): Promise<PolicyChanged> => setPolicy(deps, input, changing),
  /** Removes the record; when there is none nothing changes. Throws STALE_EDIT. */
  reset: (input: ResetBackupPolicy, changing: Change): Promise<PolicyChanged> => resetPolicy(deps, input, changing),
});

const NONE = '0';

const setPolicy = async (
  deps: PolicyDeps,
  { ifMatch, dir, s3, ping_url, ...rules }: SetBackupPolicy,
  { actor, once, signal }: Change,
): Promise<PolicyChanged> => {
  // By chance among 2^64, the same for a repeated request.
  const edit = once.seed('set backup policy').readBigUInt64BE(0).toString();
  for (;;) {
    const found = await deps.policies.find(signal);
    const before = found?.row ?? null;
    if (before?.edit === edit && once.isRepeat)
      return { before: null, after: await describePolicy(deps, found, signal) };
    requireMatch(ifMatch, found);
    const place = placeAfter(deps, before?.place ?? {}, { dir, s3, ping_url });
    const row = {
      ...before,
      v: 1,
      isBelowFiles: true,
      place,
      rules: rulesTextOf(rules),
      setBy: actor.name,
      setAtMs: deps.clock.now(),
      edit,
    } as const;
    const result = await deps.policies.put(row, found?.modRevision ?? 0n, { signal });
    if (result.ok)
      return {
        before: shownOf(deps, before),
        after: await describePolicy(deps, { modRevision: result.revision, row }, signal),
      };
  }
};

type PlaceWish = Pick<SetBackupPolicy, 'dir' | 's3' | 'ping_url'>;

/** What is not wished stays, secrets included; null takes it away. */
const placeAfter = (deps: PolicyDeps, before: BackupPlace, { dir, s3, ping_url: pingUrl }: PlaceWish): BackupPlace => {
  const after = { ...before };
  if (dir === null) delete after.dir;
  if (s3 === null) delete after.s3;
  if (pingUrl === null) delete after.ping_url;
  const refusal = dir == null ? null : deps.refusalOfDir(dir);
  if (refusal !== null)
    throw new AppError('INVALID_INPUT', {
      message: `dir ${refusal}`,
      data: { issues: [{ path: 'dir', message: refusal }] },
    });
  if (dir != null) after.dir = dir;
  if (pingUrl != null) after.ping_url = seal(deps, pingUrl, 'ping');
  if (s3 == null) return after;
  const { secret_access_key: secret, ...rest } = s3;
  const sealed = secret === undefined ? before.s3?.secret_access_key : seal(deps, secret, 's3');
  if (sealed === undefined) {
    const message = 'is required, because no secret access key is stored yet';
    throw new AppError('INVALID_INPUT', {
      message: `s3.secret_access_key ${message}`,
      data: { issues: [{ path: 's3.secret_access_key', message }] },
    });
  }
  return { ...after, s3: { ...rest, secret_access_key: sealed } };
};

const contextOf = (use: 's3' | 'ping'): string => `backup policy ${use}`;

const seal = ({ clusterKey }: PolicyDeps, secret: string, use: 's3' | 'ping'): string => {
  const key = clusterKey();
  if (key !== null) return key.sealer.seal(secret, contextOf(use));
  throw new AppError('CLUSTER_KEY_MISSING', {
    message:
      'the backup policy was not changed, because this replica does not have the cluster key to encrypt its secrets',
  });
};

/** What was sealed here; a text that is not sealed is as somebody wrote it into a configuration. Throws CLUSTER_KEY_MISSING, DECRYPTION_FAILED. */
export const openSecret = (clusterKey: () => ClusterKey | null, text: string, use: 's3' | 'ping'): string => {
  if (!isSealed(text)) return text;
  const key = clusterKey();
  if (key !== null) return key.sealer.open(text, contextOf(use)).toString('utf8');
  throw new AppError('CLUSTER_KEY_MISSING', {
    message: 'cannot decrypt a backup setting, because this replica does not have the cluster key',
  });
};

const resetPolicy = async (
  deps: PolicyDeps,
  { ifMatch }: ResetBackupPolicy,
  { once, signal }: Change,
): Promise<PolicyChanged> => {
  for (;;) {
    const found = await deps.policies.find(signal);
    if (found === null && (once.isRepeat || ifMatch === undefined))
      return { before: null, after: await describePolicy(deps, null, signal) };
    requireMatch(ifMatch, found);
    if (found === null || (await deps.policies.remove(found.modRevision, { signal })).ok)
      return { before: shownOf(deps, found?.row ?? null), after: await describePolicy(deps, null, signal) };
  }
};

const requireMatch = (ifMatch: string | undefined, found: FoundBackupPolicy | null): void => {
  const etag = found === null ? NONE : (found.row?.edit ?? null);
  if (ifMatch === undefined || ifMatch === etag) return;
  throw new AppError('STALE_EDIT', { message: 'the backup policy was modified by another request', data: { etag } });
};

const placeShown = ({ clusterKey }: PolicyDeps, { dir, s3, ping_url: pingUrl }: BackupPlace): BackupPolicy['place'] => {
  const { secret_access_key: _secret, secret_access_key_path: _path, ...bucket } = s3 ?? {};
  return {
    dir: dir ?? null,
    s3: s3 === undefined ? null : (bucket as NonNullable<BackupPolicy['place']['s3']>),
    pingHost: pingUrl === undefined ? null : hostOf(clusterKey, pingUrl),
  };
};

/** Where it cannot be opened there is one all the same. */
const hostOf = (clusterKey: () => ClusterKey | null, sealed: string): string => {
  try {
    return new URL(openSecret(clusterKey, sealed, 'ping')).host;
  } catch {
    return 'unknown on this replica';
  }
};

/** For the audit log. */
const shownOf = (deps: PolicyDeps, row: FoundBackupPolicy['row']): object | null =>
  row === null ? null : { ...row.rules, ...placeShown(deps, row.place ?? {}) };

const describePolicy = async (
  deps: PolicyDeps,
  found: FoundBackupPolicy | null,
  signal: AbortSignal,
): Promise<BackupPolicy> => {
  const { replica: self, file, said } = deps.self;
  const states = await statesNow(deps, signal);
  const row = found?.row ?? null;
  const own = rulesTextOf(file);
  const files = [
    own,
    ...states.flatMap(({ replica, policy, fileRules }) =>
      replica === self || policy.dir === '' || fileRules === undefined ? [] : [fileRules],
    ),
  ];
  const stateOf = (replica: string) => states.find((state) => state.replica === replica);
  const dirOf = (replica: string): string =>
    replica === self ? deps.self.dir() : (stateOf(replica)?.policy.dir ?? '');
  const edit = row?.edit ?? null;
  return {
    source: row === null ? 'files' : 'cluster',
    place: placeShown(deps, row?.place ?? {}),
    rules: row?.rules ?? files.find(({ enabled }) => enabled) ?? own,
    differing: row === null ? [...differingRules(files)] : [],
    setAt: row === null ? null : new Date(row.setAtMs).toISOString(),
    setBy: row?.setBy ?? null,
    replicas: deps.replicas().map(({ name, isReachable }) => {
      const dir = dirOf(name);
      const followed = stateOf(name)?.followedEdit ?? null;
      const here = Object.entries((name === self ? said : stateOf(name)?.said) ?? {}).map(([key, source]) => ({
        key,
        source,
      }));
      return {
        replica: name,
        dir: dir === '' ? null : dir,
        overrides: here,
        isFollowing: dir === '' || (isReachable && followed === edit),
      };
    }),
    isUnconfirmed: states.some(({ wantedRetention }) => wantedRetention != null),
    etag: edit ?? NONE,
  };
};

const preview = async (
  deps: PolicyDeps,
  { files, ...rules }: PreviewBackupPolicy,
  signal: AbortSignal,
): Promise<BackupPolicyPreview> => {
  const told = await deps.store.states(signal);
  const list = await deps.store.list(signal);
  const replicas = deps.replicas();
  const under = ({ policy, fileRules }: BackupState): BackupState['policy'] => {
    if (!files) return planningPolicyOf(rules, policy.dir);
    return fileRules === undefined ? policy : planningPolicyOf(BackupRulesSchema.parse(fileRules), policy.dir);
  };
  const { removed, next } = previewPolicy({
    nowMs: deps.clock.now(),
    replicas,
    states: told.map((state) => ({ ...state, policy: under(state) })),
    entries: list.flatMap(({ replica, record }) => (record === null ? [] : [{ replica, record }])),
    view: {
      ...deps.view(),
      isReachable: (replica) => replicas.some(({ name, isReachable }) => name === replica && isReachable),
    },
  });
  return {
    removed: removed.map(({ name, from, isLast }) => ({ name, from: [...from], isLast })),
    next: next.map(({ replica, atMs }) => ({ replica, at: new Date(atMs).toISOString() })),
  };
};
