/**
 * What holds for backups on this replica: what its configuration says itself, below that the policy of the cluster while there is one, below that the defaults.
 * Nothing is taken, pulled or deleted before the cluster was asked: a file that keeps less than the policy would cost snapshots at each start. What held last
 * is remembered beside the data, where no restore reaches it.
 */
import { join } from 'node:path';
import type { BackupState } from '@quorate/core/backup/catalogue';
import { guardRetention } from '@quorate/core/backup/guard-retention';
import { planningPolicyOf } from '@quorate/core/backup/planning-policy';
import type { BackupConfig } from '@quorate/core/config/backup-schema';
import { errorChain } from '@quorate/core/errors/app-error';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { createFeed } from '@quorate/kit/feed';
import type { Logger } from '@quorate/kit/logger';
import { z } from 'zod';
import type { ConfigOrigin } from '../../../config/config-problem';
import type { Here } from '../../../platform/context';
import { checkBackupDisk, isBelowMountPoint, type KnownDisk } from './backup-disk';
import { type FoundBackupPolicy, rulesOf } from './policy-store';

/** How often it is looked whether something is due: a part of the interval, within bounds. */
const LOOK_MS = { part: 0.1, min: 1_000, max: 30_000 };

/** In the place of an edit: none has this name. */
const UNREADABLE = '';

const count = z.number().nonnegative();
const BackupMemorySchema = z.object({
  v: z.literal(1),
  clusterId: z.string(),
  /** Where the snapshots of this replica lie. */
  dir: z.string(),
  /** This field and the next describe the disk of `dir`: see `KnownDisk`. */
  isOnOwnDisk: z.boolean(),
  mountPoint: z.string().nullable().optional(),
  generation: z.number(),
  edit: z.string().nullable(),
  retention: z.object({ newest: count, hourly: count, daily: count, weekly: count, monthly: count }),
  isHeld: z.boolean(),
});
export type BackupMemory = z.output<typeof BackupMemorySchema>;

const memoryFile = (dataDir: string): string => join(dataDir, 'backup-memory.json');

/** Null: there is none, or none that can be read. */
export const readBackupMemory = async (dataDir: string): Promise<BackupMemory | null> => {
  const text = await readFileIfExists(memoryFile(dataDir));
  try {
    return text === null ? null : (BackupMemorySchema.safeParse(JSON.parse(text)).data ?? null);
  } catch {
    return null;
  }
};

export const writeBackupMemory = (dataDir: string, memory: BackupMemory): Promise<void> =>
  writeFileAtomic(memoryFile(dataDir), `${JSON.stringify(memory, null, 2)}\n`);

/** Keys of `workers.backup` that the configuration of a replica says itself, and where: "/etc/quorate/quorate.yaml:12". */
export type SaidHere = Readonly<Record<string, string>>;

type PolicyDeps = {
  /** With its defaults; its directory is never empty. */
  readonly file: BackupConfig;
  readonly said: SaidHere;
  readonly cluster: () => { readonly clusterId: string; readonly generation: number };
  readonly memory: BackupMemory | null;
  readonly dataDir: string;
  readonly remember: (memory: BackupMemory) => Promise<void>;
  readonly logger: Pick<Logger, 'info' | 'error' | 'warn'>;
};
type Held = {
  readonly config: BackupConfig;
  readonly edit: string | null;
  readonly wanted: BackupState['policy']['retention'] | null;
};

export const createPolicyHere = (deps: PolicyDeps) => {
  const { file, said, logger } = deps;
  const held = createFeed<Held | null>(null);
  let memory = deps.memory?.clusterId === deps.cluster().clusterId ? deps.memory : null;

  const remember = async (): Promise<void> => {
    if (memory === null) return;
    await deps
      .remember(memory)
      .catch((error: unknown) =>
        logger.warn({ chain: errorChain(error) }, 'failed to save a local copy of the backup policy'),
      );
  };
  const isSaid = (key: string): boolean => Object.keys(said).some((one) => one === key || one.startsWith(`${key}.`));
  const laidBelow = ({ row }: FoundBackupPolicy): BackupConfig => {
    if (row === null) return file;
    const rules = Object.entries(rulesOf(row)).filter(([key]) => row.isBelowFiles !== true || !isSaid(key));
    const place = Object.entries(row.place ?? {}).filter(([key]) => !isSaid(key));
    return { ...file, ...Object.fromEntries([...rules, ...place]) };
  };
  /** What cannot be read changes nothing; at a start, when nothing is known yet, no snapshot goes until it can be. */
  const read = (found: FoundBackupPolicy | null): Held => {
    if (found !== null && found.row === null) {
      logger.error({}, "this version of Quorate cannot read the cluster's backup policy");
      return held.get() ?? { config: { ...file, retention: Number.MAX_SAFE_INTEGER }, edit: UNREADABLE, wanted: null };
    }
    return guarded(found === null ? file : laidBelow(found), found?.row?.edit ?? null);
  };
  const guarded = (config: BackupConfig, edit: string | null): Held => {
    const { retention: wanted } = planningPolicyOf(config, config.dir);
    const { clusterId, generation } = deps.cluster();
    const inForce = guardRetention(memory, { generation, edit, retention: wanted });
    memory = { v: 1, clusterId, dir: config.dir, isOnOwnDisk: false, ...memory, ...inForce };
    const { newest, hourly, daily, weekly, monthly } = inForce.retention;
    const kept = {
      retention: newest,
      keep_hourly: hourly,
      keep_daily: daily,
      keep_weekly: weekly,
      keep_monthly: monthly,
    };
    return { config: { ...config, ...kept }, edit, wanted: inForce.isHeld ? wanted : null };
  };
  /** Before the cluster was asked: the file, and the directory that was used last. */
  const now = (): BackupConfig =>
    held.get()?.config ?? (memory === null || isSaid('dir') ? file : { ...file, dir: memory.dir });
  const rememberDir = async (dir: string, disk: KnownDisk): Promise<void> => {
    if (
      memory === null ||
      (memory.dir === dir && memory.isOnOwnDisk === disk.isOnOwnDisk && memory.mountPoint === disk.mountPoint)
    )
      return;
    memory = { ...memory, dir, ...disk };
    await remember();
  };
  /** A new directory on the disk of the previous directory needs the same mount. */
  const knownDiskOf = (dir: string) =>
    memory !== null && (memory.dir === dir || isBelowMountPoint(dir, memory)) ? memory : null;
  const checkDisk = (dir: string) => checkBackupDisk({ dir, dataDir: deps.dataDir }, knownDiskOf(dir));

  return {
    file,
    said,
    now,
    /** How a snapshot is written that is taken now. */
    writing: () => {
      const { compression, encryption, rate_limit: bytesPerSecond } = now();
      return { encoding: { compression, encryption }, bytesPerSecond };
    },
    /** Whether neither a policy nor the configuration says how many are kept. */
    isByDefault: (): boolean => held.get()?.edit === null && !isSaid('retention'),
    lookEveryMs: (): number => Math.min(Math.max(now().interval * LOOK_MS.part, LOOK_MS.min), LOOK_MS.max),
    planning: (): Pick<BackupState, 'policy' | 'wantedRetention'> & { readonly followedEdit: string | null } => ({
      policy: planningPolicyOf(now(), now().dir),
      wantedRetention: held.get()?.wanted ?? null,
      followedEdit: held.get()?.edit ?? null,
    }),
    /** Holds at once; `remember` what came of it. */
    heard: (found: FoundBackupPolicy | null): void => {
      const before = held.get();
      if (before !== null && before.edit === (found === null ? null : (found.row?.edit ?? before.edit))) return;
      const after = read(found);
      held.set(after);
      if (before !== null || after.edit !== null)
        logger.info(
          { by: found?.row?.setBy ?? null, source: after.edit === null ? 'file' : 'cluster' },
          'applied the backup policy',
        );
    },
    /** Where snapshots of this replica still lie that belong in another directory now; null: none do. */
    formerDir: (): string | null => (memory === null || memory.dir === now().dir ? null : memory.dir),
    /**
     * Must be awaited before anything in the backup directory is created, changed or deleted.
     *
     * @throws AppError `BACKUP_DIR_UNUSABLE` if the disk that held the directory is not mounted.
     */
    requireMounted: async (dir: string): Promise<void> => {
      const known = knownDiskOf(dir);
      const disk = await checkDisk(dir);
      if (known === null || memory?.dir !== known.dir) return;
      // An administrator has accepted the loss of the disk, which also held the previous directory.
      const isDiskGone = !isBelowMountPoint(disk.mountPoint ?? '', known);
      if (known.dir === dir || isDiskGone) await rememberDir(known.dir, disk);
    },
    /** Records that this replica's backups are now stored in `dir`. Throws as `requireMounted` does. */
    useDir: async (dir: string): Promise<void> => rememberDir(dir, await checkDisk(dir)),
    /** Writes what holds now to the disk of this replica. Never throws. */
    remember,
    /** Resolves once the cluster was asked. Throws the signal's reason. */
    known: async (signal: AbortSignal): Promise<void> => {
      for await (const one of held.watch(signal)) if (one !== null) return;
      signal.throwIfAborted();
    },
    /** An item at once, and after each change. */
    changes: (signal: AbortSignal): AsyncIterable<unknown> => held.watch(signal),
  };
};
export type PolicyHere = ReturnType<typeof createPolicyHere>;

/** The dependency of every function that writes to the backup directory. */
export type MountGuard = Pick<PolicyHere, 'requireMounted'>;

type Opening = Pick<Here, 'config' | 'logger' | 'paths'> &
  Pick<PolicyDeps, 'cluster' | 'memory'> & { readonly sources: Readonly<Record<string, ConfigOrigin>> };

/** Of this replica, as its configuration says it. `sources`: where each key was set. */
export const openPolicyHere = ({ config, paths, logger, sources, ...given }: Opening): PolicyHere => {
  const { backup } = config.workers;
  return createPolicyHere({
    ...given,
    dataDir: paths.dataDir,
    file: { ...backup, dir: backup.dir === '' ? paths.backups : backup.dir },
    said: saidIn(sources, backup),
    remember: (memory) => writeBackupMemory(paths.dataDir, memory),
    logger: logger.child({ component: 'backup' }),
  });
};

const PREFIX = 'workers.backup.';

const saidIn = (sources: Opening['sources'], { dir }: BackupConfig): SaidHere =>
  Object.fromEntries(
    Object.entries(sources).flatMap(([key, origin]) => {
      if (!key.startsWith(PREFIX) || origin.from === 'default' || (key === `${PREFIX}dir` && dir === '')) return [];
      const where =
        origin.from === 'file'
          ? `${origin.file}:${origin.line}`
          : origin.from === 'environment'
            ? origin.variable
            : origin.flag;
      return [[key.slice(PREFIX.length), where]];
    }),
  );
