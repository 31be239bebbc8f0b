/** Decides a group of key-value changes in memory, one after the other, and collects their combined effect. */

import { AppError, NAME_TAKEN } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { formatBytes } from '@quorate/core/text/format';
import type { AuditedChange, Outcome } from '../../../platform/store/group-member';
import { encodeEntry, type KvRecord, type KvState, type KvUpdate, type StoredEntry } from './store';

export type KvChange = {
  readonly key: string;
  /** Null deletes the key. */
  readonly value: string | null;
  readonly ifVersion: number | undefined;
  /** The name of the caller. */
  readonly by: string;
  /** The error for a put that adds data, if the database has no space for more. */
  readonly spaceError: AppError | null;
};

/** `outcome.data` is the API's response. `writtenBytes` is what the change adds to the transaction. */
export type Decision = { readonly outcome: Outcome; readonly audit: AuditedChange; readonly writtenBytes: number };

type PlanOptions = { readonly quotaBytes: number; readonly nowMs: number };

/**
 * Versions follow the clock in microseconds. Versions advance by one for each change, so with milliseconds a busy store
 * would run ahead of the clock, and a restore would then reuse versions.
 */
const VERSIONS_PER_MS = 1_000;

/** Starts the plan of one commit. `state.entries` must include every changed key that exists. */
export const createCommitPlan = (state: KvState, { quotaBytes, nowMs }: PlanOptions) => {
  const written = new Map<string, ReturnType<typeof encodeEntry> | null>();
  const overwritten: (KvRecord & { key: string })[] = [];
  const atMs = Math.round(nowMs);
  let { bytes, version } = state;

  /** Applies a change to the plan, or returns its rejection and leaves the plan unchanged. */
  const apply = (change: KvChange, current: StoredEntry | null): KvRecord | null | AppError => {
    const { key, value, by } = change;
    const conflict = findConflict(change, current);
    if (conflict !== null) return conflict;
    const nextVersion = Math.max(version + 1, atMs * VERSIONS_PER_MS);
    const earlier = written.get(key);
    const hasOverwritten = earlier ? true : undefined;
    const next =
      value === null
        ? null
        : encodeEntry(key, { ...current?.record, v: 1, value, version: nextVersion, atMs, by, hasOverwritten });
    const neededBytes = Math.max(0, bytes - (current?.sizeBytes ?? 0)) + (next?.sizeBytes ?? 0);
    if (addsData(change, current)) {
      if (neededBytes > quotaBytes) return quotaExceeded(neededBytes, quotaBytes);
      if (change.spaceError !== null) return change.spaceError;
    }
    if (earlier) overwritten.push({ ...earlier.record, key });
    written.set(key, next);
    bytes = neededBytes;
    version = nextVersion;
    return next?.record ?? null;
  };

  return {
    /**
     * Decides the next change. Returns null if the change must wait for a later commit. A deletion never shares a
     * commit with another change of its key, because it leaves no record that could point watchers to that change.
     */
    decide: (change: KvChange): Decision | null => {
      const { key } = change;
      const earlier = written.get(key);
      if (earlier === null || (earlier !== undefined && change.value === null)) return null;
      const current = earlier ?? state.entries.get(key) ?? null;
      const result = apply(change, current);
      if (result instanceof AppError)
        return { outcome: { ok: false, error: result }, audit: { target: key }, writtenBytes: 0 };
      const before = current?.record ? { value: current.record.value, version: current.record.version } : null;
      return {
        outcome: { ok: true, data: result === null ? { key } : { key, version: result.version } },
        audit: { target: key, before, after: result && { version: result.version } },
        writtenBytes: written.get(key)?.sizeBytes ?? key.length,
      };
    },
    toUpdate: (): KvUpdate => ({ written, overwritten, bytes, version }),
  };
};

export const keyNotFound = (key: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `key ${key} does not exist`,
    hint: advice`Run ${step('list-keys')} to list the keys.`,
    data: { key },
  });

const findConflict = ({ key, value, ifVersion }: KvChange, current: StoredEntry | null): AppError | null => {
  if (value === null && current === null) return keyNotFound(key);
  const version = current === null ? 0 : (current.record?.version ?? null);
  if (ifVersion === undefined || ifVersion === version) return null;
  const data = { key, version };
  if (ifVersion === 0)
    return new AppError('STALE_EDIT', {
      message: `key ${key} already exists`,
      hint: 'Choose a different key.',
      data: { ...data, reason: NAME_TAKEN },
    });
  const actual = current === null ? 'does not exist' : `is at version ${version ?? 'unknown'}`;
  return new AppError('STALE_EDIT', {
    message: `key ${key} ${actual}, but the request requires version ${ifVersion}`,
    data,
  });
};

/**
 * A value that is no longer than the old value is always accepted, so that a full store does not block a client's
 * leader election.
 */
const addsData = ({ value }: KvChange, current: StoredEntry | null): boolean =>
  value !== null && (!current?.record || Buffer.byteLength(value) > Buffer.byteLength(current.record.value));

const quotaExceeded = (neededBytes: number, quotaBytes: number): AppError =>
  new AppError('QUOTA_EXCEEDED', {
    message: `the write would exceed the key-value store quota: ${formatBytes(neededBytes)} required in total, ${formatBytes(quotaBytes)} allowed`,
    hint: advice`Delete keys with ${step('delete-key')}, or increase kv.quota_bytes in the configuration of every control plane host.`,
    data: { neededBytes, quotaBytes },
  });
