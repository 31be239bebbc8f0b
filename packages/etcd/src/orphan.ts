/**
 * Finds and stops an etcd process that a killed daemon left running.
 *
 * The file `<data dir>.pid` contains the PID and start time of the etcd that uses the data directory. A process is
 * stopped only if its PID, start time and command line all match, so a reused PID is never signaled. On a system
 * without /proc, the process cannot be verified and is not stopped.
 */
import { readFile } from 'node:fs/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { tryParseJson } from '@quorate/core/text/json';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import { systemClock } from '@quorate/kit/clock';
import { isProcessAlive, processStartTime } from '@quorate/kit/process-info';
import * as z from 'zod';

// @stored data/etcd.pid
export const PidSchema = z.object({ pid: z.number().int().positive(), startTime: z.string().nullable() });
type PidRecord = z.infer<typeof PidSchema>;

const DEFAULT_GRACE_MS = 5_000;
const KILL_TIMEOUT_MS = 2_000;
const POLL_MS = 20;

export type ReapResult = { readonly kind: 'none' } | { readonly kind: 'ended'; readonly pid: number };

export const writePidFile = async (dataDir: string, pid: number): Promise<void> => {
  const record: PidRecord = { pid, startTime: await processStartTime(pid) };
  await writeFileAtomic(pidFile(dataDir), `${JSON.stringify(record)}\n`);
};

/** Removes the PID file of an exited process, unless the file now belongs to another process. */
export const removePidFile = async (dataDir: string, pid: number): Promise<void> => {
  const record = await readRecord(dataDir);
  if (record?.pid === pid) await removeFile(pidFile(dataDir));
};

/**
 * Stops the recorded etcd if it is still running, with SIGTERM and then SIGKILL after `graceMs` (default 5,000).
 * Resolves when the process has exited.
 * @throws AppError `ETCD_START_FAILED` if the process cannot be stopped.
 */
export const reapOrphan = async (dataDir: string, options: { readonly graceMs?: number } = {}): Promise<ReapResult> => {
  const record = await readRecord(dataDir);
  if (record === null || !(await isRecordedEtcd(record, dataDir))) return { kind: 'none' };
  const { pid } = record;
  if (
    !(await signalAndWait('SIGTERM', record, options.graceMs ?? DEFAULT_GRACE_MS)) &&
    !(await signalAndWait('SIGKILL', record, KILL_TIMEOUT_MS))
  )
    throw new AppError('ETCD_START_FAILED', {
      message: `a leftover etcd process (PID ${pid}) is still using ${dataDir} and could not be stopped`,
      hint: `Kill process ${pid}, then start quorated again.`,
      data: { pid },
    });
  await removeFile(pidFile(dataDir));
  return { kind: 'ended', pid };
};

const pidFile = (dataDir: string): string => `${dataDir}.pid`;

const readRecord = async (dataDir: string): Promise<PidRecord | null> => {
  const text = await readFileIfExists(pidFile(dataDir));
  if (text === null) return null;
  const parsed = PidSchema.safeParse(tryParseJson(text));
  return parsed.success ? parsed.data : null;
};

/** The start time identifies the recorded process, and the command line confirms that it is etcd on this directory. */
const isRecordedEtcd = async (record: PidRecord, dataDir: string): Promise<boolean> => {
  if (record.startTime === null || !(await isProcessAlive(record.pid, record.startTime))) return false;
  const commandLine = await readFile(`/proc/${record.pid}/cmdline`, 'utf8').catch(() => '');
  return commandLine.split('\0').includes(`--data-dir=${dataDir}`);
};

const signalAndWait = async (signal: 'SIGTERM' | 'SIGKILL', record: PidRecord, timeoutMs: number): Promise<boolean> => {
  try {
    process.kill(record.pid, signal);
  } catch {
    // The process has already exited or belongs to another user. The loop below handles both cases.
  }
  const deadline = systemClock.monotonic() + timeoutMs;
  const neverAborted = new AbortController().signal;
  while (await isProcessAlive(record.pid, record.startTime)) {
    if (systemClock.monotonic() >= deadline) return false;
    await systemClock.sleep(POLL_MS, neverAborted);
  }
  return true;
};
