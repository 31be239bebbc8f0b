/**
 * Keeps the copies of a node's networks in a directory, with one file for each network. The first line of a file has
 * all entries, and each further line has one change. The file is rewritten when the changes outgrow the first line.
 */
import { appendFile, mkdir, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  getEntryKey,
  type StateEntry,
  StateUpdateSchema,
  type StateVersion,
} from '@quorate/core/networks/network-state';
import { removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import { warnAndContinue } from '@quorate/kit/failure-log';
import type { Logger } from '@quorate/kit/logger';
import { shareNextRun } from '@quorate/kit/mutex';
import * as z from 'zod';
import { createStateCopy, type StateCopy } from './copy';

/** `save` never rejects, because a full disk must not keep a rule from being enforced. */
export type StoredCopy = StateCopy & { readonly save: () => Promise<void> };
export type StateCopies = Awaited<ReturnType<typeof openStateCopies>>;

const SUFFIX = '.jsonl';
const MIN_REWRITE_BYTES = 64 * 1_024;
// @stored network/state
export const LineSchema = StateUpdateSchema.pick({ version: true, put: true, remove: true }).extend({
  v: z.literal(1),
});

/** Loads the copies. An unreadable file affects only its network, which has no state until it is sent again. */
export const openStateCopies = async (dir: string, logger: Pick<Logger, 'warn'>) => {
  await mkdir(dir, { recursive: true, mode: 0o700 });
  const copies = new Map<string, StoredCopy>();
  const add = (network: string, copy: StateCopy): StoredCopy => {
    const stored = { ...copy, save: createWriter(join(dir, network + SUFFIX), copy, logger) };
    copies.set(network, stored);
    return stored;
  };
  for (const name of (await readdir(dir)).filter((file) => file.endsWith(SUFFIX))) {
    const file = join(dir, name);
    try {
      add(name.slice(0, -SUFFIX.length), parseCopy(await readFile(file, 'utf8')));
    } catch (err) {
      logger.warn({ file, err }, 'ignoring the unreadable state of a network');
    }
  }
  return {
    all: copies as ReadonlyMap<string, StoredCopy>,
    /** Returns the copy of a network, which is empty if the network is new. */
    open: (network: string): StoredCopy => copies.get(network) ?? add(network, createStateCopy()),
    /** Drops a copy that is empty and has been saved. */
    forget: (network: string): void => void copies.delete(network),
    /** Empties all copies and deletes their files. */
    clear: async (): Promise<void> => {
      for (const copy of copies.values()) copy.clear();
      await Promise.all([...copies.values()].map((copy) => copy.save()));
    },
  };
};

/** A last line without a line break was interrupted, and is ignored. */
const parseCopy = (text: string): StateCopy => {
  const lines = text
    .split('\n')
    .slice(0, -1)
    .map((line) => LineSchema.parse(JSON.parse(line)));
  const entries = new Map<string, StateEntry>();
  for (const { put, remove } of lines) {
    for (const key of remove) entries.delete(key);
    for (const entry of put) entries.set(getEntryKey(entry), entry);
  }
  const version = lines.at(-1)?.version;
  if (version === undefined) throw new Error('the file has no complete line');
  return createStateCopy({ version, entries });
};

/**
 * Returns the fields of a version that are saved even if no entry has changed. With an outdated generation, a restarted
 * agent would treat its first update as another restore.
 */
const formatOrigin = (version: StateVersion | null): string | null =>
  version && `${version.clusterId}/${version.generation}/${version.nodeIndex}`;

const createWriter = (file: string, copy: StateCopy, logger: Pick<Logger, 'warn'>) => {
  const takeChanges = copy.track();
  /** The bytes that may still be appended. The first write replaces the file, which may end in an interrupted line. */
  let appendableBytes = 0;
  let savedOrigin = formatOrigin(copy.getVersion());
  const write = async (): Promise<void> => {
    const changes = takeChanges();
    const version = copy.getVersion();
    if (changes.size === 0 && formatOrigin(version) === savedOrigin) return;
    savedOrigin = formatOrigin(version);
    if (version === null || copy.entries.size === 0) {
      appendableBytes = 0;
      return removeFile(file);
    }
    const format = (put: StateEntry[], remove: string[]) => `${JSON.stringify({ v: 1, version, put, remove })}\n`;
    const removed = [...changes.keys()].filter((key) => !copy.entries.has(key));
    const line = format(
      [...changes.values()].filter((entry) => entry !== undefined),
      removed,
    );
    appendableBytes -= line.length;
    if (appendableBytes >= 0) return appendFile(file, line, { flush: true });
    const text = format([...copy.entries.values()], []);
    appendableBytes = Math.max(text.length, MIN_REWRITE_BYTES);
    await writeFileAtomic(file, text);
  };
  return shareNextRun(() =>
    write().catch(async (err: unknown) => {
      logger.warn({ file, err }, 'failed to store the state of a network');
      appendableBytes = 0;
      savedOrigin = null;
      // A restart would otherwise restore outdated rules.
      await removeFile(file).catch(
        warnAndContinue(logger, 'failed to delete the outdated state of a network', { file }),
      );
    }),
  );
};
