/**
 * Stores the state of the lab (the local cluster of `npm start`) between runs: the requested number of replicas, and a
 * PID file that prevents two labs from running at once. Each replica's state is derived from its data directory.
 */
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { checkIdentityVersion } from '@quorate/core/versions/oldest-supported';
import * as z from 'zod';
import { isAlive } from '../harness/processes';
import { LabError } from './lab-error';
import { formatLabCommand } from './lab-options';

const LabStateSchema = z.object({
  v: z.literal(1),
  /** The requested number of replicas. */
  desired: z.number().int().positive(),
});
export type LabState = z.infer<typeof LabStateSchema>;

const stateFile = (dir: string) => path.join(dir, 'lab.json');
const pidFile = (dir: string) => path.join(dir, 'lab.pid');

/**
 * Returns the state of the last run, or null if there was none.
 * @throws Error if the file is invalid.
 */
export const readLabState = (dir: string): LabState | null => {
  if (!existsSync(stateFile(dir))) return null;
  const parsed = LabStateSchema.safeParse(JSON.parse(readFileSync(stateFile(dir), 'utf8')));
  if (!parsed.success)
    throw new Error(
      `${stateFile(dir)} is not a valid lab state file. Start with --fresh, or move the directory elsewhere.`,
    );
  return parsed.data;
};

/** Replaces the state file atomically. */
export const writeLabState = (dir: string, state: LabState): void => {
  mkdirSync(dir, { recursive: true });
  writeFileSync(`${stateFile(dir)}.new`, `${JSON.stringify(state, null, 2)}\n`);
  renameSync(`${stateFile(dir)}.new`, stateFile(dir));
};

/** Checks whether a replica's directory contains etcd member data. */
export const hasMemberData = (replicaDir: string): boolean => existsSync(path.join(replicaDir, 'data/etcd/member'));

/** Returns the number of existing replicas, which is one more than the highest index that has etcd data. */
export const countReplicas = (dir: string, maxCount: number): number => {
  for (let count = maxCount; count > 0; count -= 1)
    if (hasMemberData(path.join(dir, `quorate-${count - 1}`))) return count;
  return 0;
};

/**
 * Checks that this version can use the data of the lab's first `count` replicas.
 * @throws LabError if an unsupported version wrote the data.
 */
export const requireSupportedLabData = (dir: string, count: number): void => {
  for (let index = 0; index < count; index += 1) {
    const file = path.join(dir, `quorate-${index}`, 'data/identity.json');
    if (!existsSync(file)) continue;
    const error = checkIdentityVersion(readFileSync(file, 'utf8'), { subject: `the lab in ${dir} was created by` });
    if (error !== null)
      throw new LabError(
        `${error.message}. Run "${formatLabCommand('--fresh')}" to delete that lab and create a new one.`,
      );
  }
};

/** Locks the lab for this process. Returns null on success, or the PID of the running lab that holds the lock. */
export const lockLab = (dir: string): number | null => {
  mkdirSync(dir, { recursive: true });
  const holder = existsSync(pidFile(dir)) ? Number(readFileSync(pidFile(dir), 'utf8')) : 0;
  if (holder > 0 && holder !== process.pid && isAlive(holder) && isLab(holder)) return holder;
  writeFileSync(pidFile(dir), `${process.pid}\n`);
  return null;
};

/** Releases the lock by removing the PID file. */
export const unlockLab = (dir: string): void => rmSync(pidFile(dir), { force: true });

/**
 * Guards against a PID that was reused by another program. If the command line is unreadable, the PID file is trusted.
 */
const isLab = (pid: number): boolean => {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('lab');
  } catch {
    return true;
  }
};
