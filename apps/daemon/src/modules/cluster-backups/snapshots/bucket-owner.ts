/**
 * Detects a clone of this cluster that writes to the same object store folder. Before a replica changes the folder, it
 * checks that the owner file contains a nonce that this cluster recorded in etcd, and then writes a new nonce. A clone
 * has the same identity but different later nonces, so the cluster that writes second notices the other.
 */

import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { formatTime } from '@quorate/core/text/format';
import type { ObjectStore } from '@quorate/host/object-store';
import type { Clock } from '@quorate/kit/clock';
import type { ExternalPass } from '@quorate/kit/external-gate';
import { randomHex } from '@quorate/kit/ids';
import * as z from 'zod';
import type { SuspensionStore } from '../../cluster/suspension/store';
import { type BucketLocation, formatJson, parseJsonOrNull } from './bucket';

/** The name of the owner file in a lineage's folder. */
export const OWNER_FILE = 'owner.json';

// @stored backup/owner.json
export const OwnerSchema = z.object({
  v: z.literal(1),
  nonce: z.string(),
  /** The replica that wrote the file. Used only in messages. */
  replica: z.string(),
  /**
   * The start time of that replica. Of two conflicting clusters, the one that started later is treated as the clone.
   */
  runsSinceMs: z.number(),
  atMs: z.number(),
});

export type OwnerDeps = {
  readonly objects: Pick<ObjectStore, 'getText' | 'putText'>;
  readonly marks: Pick<SuspensionStore, 'marksAt' | 'addMark'>;
  readonly current: BucketLocation;
  readonly replica: string;
  readonly runsSinceMs: number;
  readonly clock: Pick<Clock, 'now'>;
  /** Called when another cluster with this identity writes to the folder. `isOlder` is true if it started earlier. */
  readonly onCompetingCluster: (
    competitor: { readonly place: string; readonly message: string; readonly isOlder: boolean },
    signal: AbortSignal,
  ) => Promise<void>;
};

/**
 * Checks the owner file and writes a new nonce. Call this before changing anything in the folder.
 * @throws AppError `CONFLICT` if another cluster writes to the folder. The caller must not change anything then.
 */
export const renewOwnership = async (deps: OwnerDeps, externalPass: ExternalPass): Promise<void> => {
  const { objects, marks, current, replica, runsSinceMs, clock } = deps;
  const key = current.folder + OWNER_FILE;
  // Read the file first. Replicas record a nonce in etcd before they write it, so the second read includes it.
  const owner = parseJsonOrNull(OwnerSchema, await objects.getText(key, externalPass));
  const knownNonces = await marks.marksAt(current.place, externalPass);
  const writeNewNonce = async (): Promise<void> => {
    const nonce = randomHex(8);
    await marks.addMark(current.place, nonce, { signal: externalPass });
    await objects.putText(
      key,
      formatJson({ v: 1, nonce, replica, runsSinceMs, atMs: clock.now() } satisfies z.output<typeof OwnerSchema>),
      externalPass,
    );
  };
  // An unreadable file is from an interrupted write. If another cluster writes here, it will write a complete file.
  if (owner === null || knownNonces.length === 0 || knownNonces.includes(owner.nonce)) return writeNewNonce();
  const isOlder = owner.runsSinceMs < runsSinceMs;
  const description = `host ${owner.replica} of another cluster with the same cluster ID (running since ${formatTime(owner.runsSinceMs)}) is writing backups to ${current.place}`;
  // Overwrite the file, so that the newer cluster also detects the conflict.
  if (!isOlder) await writeNewNonce();
  await deps.onCompetingCluster({ place: current.place, message: description, isOlder }, externalPass);
  throw new AppError('CONFLICT', {
    message: description,
    hint: advice`Run ${step('show-status')} to see the failing health checks.`,
  });
};
