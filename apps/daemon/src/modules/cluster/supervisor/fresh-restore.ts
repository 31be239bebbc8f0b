/**
 * Makes this host a cluster of one with the data of a snapshot. The new data are made and looked at beside the old ones; only when all is well is
 * `restoring.json` written, and from then on the rest is done, by this process or by the next start. Before that nothing has changed.
 */
import { mkdir, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { highest, revisionBump } from '@quorate/core/restore/revision-bump';
import type { EtcdClient } from '@quorate/etcd/api';
import { readRevision } from '@quorate/etcd/database-file';
import { databaseFileOf } from '@quorate/etcd/etcd-data';
import { startPrivateEtcd } from '@quorate/etcd/private-etcd';
import { type PlainDeps, restoreStored } from '@quorate/etcd/stored-snapshot';
import { readFileIfExists, removeFile, syncDirectory, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { Logger } from '@quorate/kit/logger';
import { nameSetAside, setAside } from '@quorate/kit/set-aside';
import { idsOf, readClusterKey } from '@quorate/pki/cluster-key';
import { z } from 'zod';
import { beginLineage, dropSealed, type RestoredFacts, readRestored, tidyRestored } from './after-restore';
import { holdsWal } from './boot-facts';
import { type Identity, IdentitySchema, readIdentity, writeIdentity } from './identity';
import { installStagedKeys, type KitKeys, listOf, requireNoOtherKeys, stageKeys, tellOfKit } from './kit-keys';
import { type KeyFiles, requireKeysOf } from './restored-keys';

export type RestorePlaces = KeyFiles & { readonly dataDir: string; readonly etcdDir: string; readonly pkiDir: string };

export type FreshRestoreDeps = {
  readonly places: RestorePlaces;
  readonly tools: { readonly etcd: string; readonly etcdutl: string };
  /** PATH for children. */
  readonly path: string;
  /** For a snapshot that is compressed or encrypted. */
  readonly stored: PlainDeps;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'debug' | 'warn'>;
  readonly failpoint: Failpoint;
  readonly report: (line: string) => void;
};

export type FreshRestore = {
  readonly file: string;
  readonly name: string;
  readonly peerUrl: string;
  readonly clusterToken: string;
  /** As far as the manifest tells. */
  readonly generation: number;
  /** Old data go to set-aside/ instead of standing in the way. */
  readonly replacesData: boolean;
  /** CA and cluster key out of a recovery kit; null: those on disk. */
  readonly keys: KitKeys | null;
  /** Go on without what only another cluster key opens. */
  readonly dropsSealed: boolean;
  /** When the snapshot was taken, as ISO 8601; null: not known. */
  readonly takenAt: string | null;
  /** Who said that the new cluster takes the place of the one that the snapshot is from; null: nobody, and it is held as a copy. */
  readonly takesOverBy: string | null;
  /** Of the snapshot, or one below, where that is known. */
  readonly revision?: string | null;
  /** The highest revision that its cluster is known to have had, beside that of the data on this host. */
  readonly reached?: bigint;
  /** Puts what followed the snapshot onto its data, before anything else is done with them. `after`: its revision. */
  readonly replay?: (onto: { readonly etcd: EtcdClient; readonly after: bigint }, signal: AbortSignal) => Promise<void>;
};

export type Restored = { readonly generation: number; readonly revision: string; readonly setAside: string | null };

/**
 * The lock of the data directory must be held. Throws CONFLICT when there are data and they shall not be replaced, CA_MISSING, CA_KEY_MISSING,
 * CA_DIVERGED, CLUSTER_KEY_INVALID or CLUSTER_KEY_DIVERGED naming the file that does not belong to the snapshot, SNAPSHOT_CORRUPT, SNAPSHOT_KEY_UNKNOWN, NO_SPACE.
 */
export const restoreFresh = async (
  deps: FreshRestoreDeps,
  wanted: FreshRestore,
  signal: AbortSignal,
): Promise<Restored> => {
  const { places, failpoint, report } = deps;
  await finishRestore(deps);
  const old = await readIdentity(places.dataDir);
  await requireRoom(places, wanted);
  const staged = stagedDir(places);
  await mkdir(stagingDir(places), { recursive: true, mode: 0o700 });
  try {
    report(`restoring ${wanted.file}`);
    const { file, name, peerUrl } = wanted;
    const clusterToken = `${wanted.clusterToken}-${nameSetAside(deps.clock.now())}`;
    const tools = { ...deps.stored, etcdutl: { binary: deps.tools.etcdutl, path: deps.path } };
    // What is damaged, or not there, tells nothing.
    const here = await readRevision(databaseFileOf(places.etcdDir)).catch(() => 0n);
    const bumpRevision = revisionBump({
      reached: highest([here, wanted.reached ?? 0n]),
      snapshot: wanted.revision ?? null,
    });
    await restoreStored(tools, { file, dataDir: staged, name, peerUrl, clusterToken, bumpRevision }, signal);
    const after = (await readRevision(databaseFileOf(staged))) - bumpRevision;
    const files = wanted.keys === null ? places : await stageKeys(keysDir(places), wanted.keys);
    const { clusterId, generation, revision } = await tidyStaged(deps, { ...wanted, files, old, after }, signal);
    const identity: Identity = {
      v: 1,
      clusterId,
      memberName: name,
      generation,
      generationSinceMs: deps.clock.now(),
      peerUrl,
      joinId: null,
      hasServed: true,
      servedBy: null,
    };
    failpoint('restore:staged');
    const folder = nameSetAside(deps.clock.now());
    await writeFileAtomic(
      stateFile(places.dataDir),
      `${JSON.stringify({ v: 1, identity, folder, bringsKeys: wanted.keys !== null } satisfies RestoreState)}\n`,
    );
    failpoint('restore:decided');
    const moved = await finishRestore(deps);
    return { generation: identity.generation, revision: String(revision), setAside: moved };
  } catch (error) {
    if ((await readState(places.dataDir)) === null) await rm(stagingDir(places), { recursive: true, force: true });
    throw error;
  }
};

/** Throws CONFLICT when data, or keys of another cluster, are in the way and shall not be replaced. Reads no more than that. */
export const requireRoom = async (
  places: RestorePlaces,
  { replacesData, keys }: Pick<FreshRestore, 'replacesData' | 'keys'>,
): Promise<void> => {
  if (await hasData(places)) await requireReplaceable(places, replacesData);
  if (keys !== null && !replacesData) await requireNoOtherKeys(places, keys);
};

/** Whether a replica lives here, or did. */
export const hasData = async ({ dataDir, etcdDir }: Pick<RestorePlaces, 'dataDir' | 'etcdDir'>): Promise<boolean> =>
  (await holdsWal(etcdDir)) || ((await readIdentity(dataDir))?.hasServed ?? false);

/** Ends a restore that was decided and interrupted, and removes one that was not. Repeatable. Resolves to the folder that old data went to, null: there were none. */
export const finishRestore = async ({
  places,
  failpoint,
  report,
}: Pick<FreshRestoreDeps, 'places' | 'failpoint' | 'report'>): Promise<string | null> => {
  const state = await readState(places.dataDir);
  if (state === null) {
    // What a restore that was not decided has left.
    await rm(stagingDir(places), { recursive: true, force: true });
    return null;
  }
  const member = join(places.etcdDir, 'member');
  // Once the new data are in place the old ones are not there any more: what is found then is new.
  if (await exists(join(stagedDir(places), 'member'))) {
    const items = [...oldItems(places), ...(state.bringsKeys ? listOf(places) : [])];
    const moved = await setAside({ dataDir: places.dataDir, items }, state.folder);
    failpoint('restore:set-aside');
    await rename(join(stagedDir(places), 'member'), member);
    await syncDirectory(places.etcdDir);
    if (moved.length > 0) report(`moved the previous data to ${join(places.dataDir, 'set-aside', state.folder)}`);
    failpoint('restore:placed');
  }
  if (state.bringsKeys) await installStagedKeys(keysDir(places), places);
  await writeIdentity(places.dataDir, state.identity);
  await rm(stagingDir(places), { recursive: true, force: true });
  await removeFile(stateFile(places.dataDir));
  const folder = join(places.dataDir, 'set-aside', state.folder);
  return (await exists(folder)) ? folder : null;
};

const StateSchema = z.object({
  v: z.literal(1),
  identity: IdentitySchema,
  folder: z.string(),
  bringsKeys: z.boolean().default(false),
});
type RestoreState = z.infer<typeof StateSchema>;

const stateFile = (dataDir: string): string => join(dataDir, 'restoring.json');
/** On the disk of the etcd data, which may be another than that of the data directory: put in place by a rename. */
const stagingDir = ({ etcdDir }: Pick<RestorePlaces, 'etcdDir'>): string => join(etcdDir, '.restoring');
const keysDir = (places: Pick<RestorePlaces, 'etcdDir'>): string => join(stagingDir(places), 'keys');
const stagedDir = (places: Pick<RestorePlaces, 'etcdDir'>): string => join(stagingDir(places), 'etcd');

const readState = async (dataDir: string): Promise<RestoreState | null> => {
  const text = await readFileIfExists(stateFile(dataDir));
  return text === null ? null : StateSchema.parse(JSON.parse(text));
};

/** What belongs to the life before; CA and cluster key go on, unless a recovery kit brings them. */
const oldItems = ({ dataDir, etcdDir, pkiDir }: RestorePlaces): string[] => [
  join(dataDir, 'identity.json'),
  join(etcdDir, 'member'),
  pkiDir,
  join(dataDir, 'join'),
  join(dataDir, 'members.json'),
  join(dataDir, 'access-cache.json'),
  join(dataDir, 'setup-secret'),
];

const requireReplaceable = async ({ dataDir, etcdDir }: RestorePlaces, replacesData: boolean): Promise<void> => {
  if (!replacesData)
    throw new AppError('CONFLICT', {
      message: `${dataDir} already contains the data of a replica`,
      hint: 'Use --force to move the existing data to set-aside/, which keeps the latest three copies. To restore a running cluster, use "quorate restore".',
      data: { dataDir },
    });
  const home = await stat(dataDir);
  const data = await stat(etcdDir).catch(() => null);
  if (data === null || data.dev === home.dev) return;
  throw new AppError('CONFLICT', {
    message: `the data in ${etcdDir} cannot be moved to ${dataDir}, which is on a different file system`,
    hint: `Move ${join(etcdDir, 'member')} elsewhere manually, then retry.`,
  });
};

type Staged = FreshRestore & { readonly files: KeyFiles; readonly old: Identity | null; readonly after: bigint };

/** Starts an etcd that nobody else reaches with the new data, to see whose they are and to take out what must not live again. */
const tidyStaged = async (deps: FreshRestoreDeps, wanted: Staged, signal: AbortSignal) => {
  const { places, logger, path } = deps;
  const { name, file, files, old } = wanted;
  const etcd = await startPrivateEtcd(
    { binary: deps.tools.etcd, path, dataDir: stagedDir(places), directory: stagingDir(places), name, logger },
    signal,
  );
  try {
    await wanted.replay?.({ etcd: etcd.client, after: wanted.after }, signal);
    const facts = await readRestored(etcd.client, signal);
    const { keys, takenAt, dropsSealed } = wanted;
    const clusterId = await requireKeysOf(facts, { files, snapshot: file, dropsSealed }).catch((error: unknown) => {
      throw keys === null ? error : tellOfKit(error, { createdAt: keys.createdAt, takenAt });
    });
    if (dropsSealed) await dropOthersSealed(deps, { etcd: etcd.client, facts, wanted }, signal);
    await tidyRestored(etcd.client, signal);
    const lived = old?.clusterId === clusterId ? old.generation : 0;
    const generation = Math.max(facts.generation, wanted.generation, lived) + 1;
    await beginLineage(etcd.client, { ...wanted, generation, nowMs: deps.clock.now() }, signal);
    return { clusterId, generation, revision: facts.revision };
  } finally {
    await etcd.stop({ isKept: true });
  }
};

type Dropping = {
  readonly etcd: EtcdClient;
  readonly facts: RestoredFacts;
  readonly wanted: FreshRestore & { readonly files: KeyFiles };
};

/** Only where the key at hand is another one. */
const dropOthersSealed = async (
  { clock, report }: FreshRestoreDeps,
  { etcd, facts, wanted }: Dropping,
  signal: AbortSignal,
): Promise<void> => {
  const held = await readClusterKey(wanted.files.clusterKeyFile);
  if (held === null || facts.clusterKeyId === null || idsOf(held).includes(facts.clusterKeyId)) return;
  const names = await dropSealed(
    etcd,
    { keyId: held.key.keyId, createdAtMs: clock.now(), createdBy: wanted.name },
    signal,
  );
  report(
    `dropped the data encrypted with cluster key ${facts.clusterKeyId}; the cluster now uses key ${held.key.keyId}. Set the secrets in the payloads of schedules and queued jobs again`,
  );
  report(
    names.length === 0
      ? 'no user had two-factor authentication enabled'
      : `two-factor authentication is disabled for these users until they set it up again: ${names.join(', ')}`,
  );
};

const exists = (path: string): Promise<boolean> =>
  stat(path).then(
    () => true,
    () => false,
  );
