/**
 * Copies the disks of a machine that runs, all as they are at one instant: QEMU saves each block before the guest overwrites it. That QEMU may be a user who can
 * open no further file, so each copy is served to it by a `qemu-nbd`, through a socket in its own directory.
 */
import { chmod, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { z } from 'zod';
import { exec } from '../kit/exec';
import { finishJob } from './disks';
import type { Qmp } from './qmp';

/** `targets`: empty qcow2 files of the sizes of the disks, one for each of `diskNodes`. */
type Wish = {
  readonly qmp: Qmp;
  readonly dir: string;
  readonly diskNodes: readonly string[];
  readonly targets: readonly string[];
  readonly searchPath: string;
};
type Run = { readonly signal: AbortSignal; readonly onPercent: (percent: number) => void };

const JobsSchema = z.array(z.object({ id: z.string(), status: z.string(), 'current-progress': z.number(), 'total-progress': z.number() }));
const StatusSchema = z.object({ status: z.string() });
const WEEK_MS = 7 * 24 * 3_600_000;
const CONNECT = { tries: 500, apartMs: 20 };

/** Of its job, its node and its socket. */
const nameOf = (index: number): string => `backup${index}`;

/** Throws POOL_FULL and QEMU_FAILED; the guest goes on in either case. */
export const copyLive = async ({ qmp, dir, diskNodes, targets, searchPath }: Wish, { signal, onPercent }: Run): Promise<void> => {
  const names = diskNodes.map((_, index) => nameOf(index));
  await endLeftOver({ qmp, dir, diskNodes });
  // Not with the signal: a copy that vanishes under its job would fail the guest's writes.
  const over = new AbortController();
  const servers: Promise<string | null>[] = [];
  try {
    for (const [index, target] of targets.entries()) {
      servers.push(serve({ dir, searchPath, target, name: nameOf(index) }, over.signal));
      await connect({ qmp, dir, name: nameOf(index), ended: Promise.race(servers) }, signal);
    }
    const actions = diskNodes.map((device, index) => ({
      type: 'blockdev-backup',
      data: { 'job-id': nameOf(index), device, target: nameOf(index), sync: 'full', 'auto-dismiss': false },
    }));
    await qmp.run('transaction', { actions, properties: { 'completion-mode': 'grouped' } }, { timeoutMs: null });
    await qmp.until(() => isConcluded(qmp, { names, onPercent }), { signal, everyMs: 1_000 });
    // A job that has failed ends like any other.
    const why = (await endJobs(qmp, names)) ?? (await Promise.all(servers)).find((one) => one !== null);
    if (why !== undefined) throw new AppError(/No space left|quota/i.test(why) ? 'POOL_FULL' : 'QEMU_FAILED', { message: `the copy of a disk failed: ${why}` });
  } finally {
    await endJobs(qmp, names).catch(() => undefined);
    over.abort();
    await Promise.all(servers);
    for (const name of names) await rm(join(dir, `${name}.sock`), { force: true });
  }
};

/** Ends what an agent that died has left in this QEMU, and lets a guest go on that was held for it. */
export const endLeftOver = async ({ qmp, dir, diskNodes }: Pick<Wish, 'dir' | 'diskNodes' | 'qmp'>): Promise<void> => {
  const names = diskNodes.map((_, index) => nameOf(index));
  await endJobs(qmp, names);
  for (const name of names) await rm(join(dir, `${name}.sock`), { force: true });
};

type Serving = Pick<Wish, 'dir' | 'searchPath'> & { readonly target: string; readonly name: string };

/** Ends when its one client leaves. Resolves to why it failed; null: all is in the file. */
const serve = ({ dir, searchPath, target, name }: Serving, signal: AbortSignal): Promise<string | null> => {
  // It wants a full path, and that of a socket must be short.
  const args = ['-f', 'qcow2', '--discard=unmap', '--detect-zeroes=unmap', `--socket=/proc/self/cwd/${name}.sock`, target];
  return exec('qemu-nbd', args, { cwd: dir, env: { PATH: searchPath }, timeoutMs: WEEK_MS, signal }).then(
    ({ code, stderr }) => (code === 0 ? null : stderr.trim() || 'qemu-nbd was ended'),
    (error: Error) => error.message,
  );
};

type Connecting = Pick<Wish, 'dir' | 'qmp'> & { readonly name: string; readonly ended: Promise<string | null> };

const connect = async ({ qmp, dir, name, ended }: Connecting, signal: AbortSignal): Promise<void> => {
  const add = async (): Promise<unknown> => {
    await chmod(join(dir, `${name}.sock`), 0o666);
    await qmp.run('blockdev-add', { driver: 'nbd', 'node-name': name, discard: 'unmap', server: { type: 'unix', path: `${name}.sock` } });
    return null;
  };
  for (let tries = 1; ; tries += 1) {
    const why = await Promise.race([ended, delay(CONNECT.apartMs)]);
    signal.throwIfAborted();
    if (why !== undefined) throw new AppError('QEMU_FAILED', { message: `a copy cannot be served: ${why}` });
    const cause = await add().catch((error: unknown) => error);
    if (cause === null) return;
    if (tries === CONNECT.tries || !/ENOENT|refused$/.test(String(cause))) throw cause;
  }
};

const isConcluded = async (qmp: Qmp, { names, onPercent }: Pick<Run, 'onPercent'> & { readonly names: readonly string[] }): Promise<true | null> => {
  const jobs = JobsSchema.parse(await qmp.run('query-jobs', {}, { timeoutMs: null })).filter(({ id }) => names.includes(id));
  if (jobs.length < names.length) throw new AppError('QEMU_FAILED', { message: 'somebody else has ended the copy of a disk' });
  const sum = (key: 'current-progress' | 'total-progress'): number => jobs.reduce((bytes, job) => bytes + job[key], 0);
  onPercent(Math.min(100, Math.floor((100 * sum('current-progress')) / Math.max(1, sum('total-progress')))));
  return jobs.every(({ status }) => status === 'concluded') || null;
};

/** Ends those that there are and lets go of their copies. Resolves to why one failed; null: none did. */
const endJobs = async (qmp: Qmp, names: readonly string[]): Promise<string | null> => {
  const errors: string[] = [];
  // QEMU refuses both for what is over, or not there.
  for (const id of names) await qmp.run('job-cancel', { id }, { timeoutMs: null }).catch(() => undefined);
  for (const id of names) errors.push(...[await finishJob(qmp, id)].flatMap((error) => error ?? []));
  for (const name of names) await qmp.run('blockdev-del', { 'node-name': name }, { timeoutMs: null }).catch(() => undefined);
  // A write that waited for a block to be saved has failed with the copy, and the guest is held before it.
  if (errors.length > 0 && StatusSchema.parse(await qmp.run('query-status')).status === 'io-error') await qmp.run('cont');
  // One that fails takes the others with it.
  return errors.find((error) => !/cancel/i.test(error)) ?? errors[0] ?? null;
};
