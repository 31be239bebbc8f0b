/** Rejects a data directory that an unsupported version of Quorate wrote. */
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { tryParseJson } from '@quorate/core/text/json';
import { checkIdentityVersion } from '@quorate/core/versions/oldest-supported';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import * as z from 'zod';

/** The identity files of a replica and of a node. Each one records the version that last wrote it. */
const IDENTITY_FILES = ['identity.json', 'node/node.json'];

/**
 * Checks the version of a data directory. The check only reads files, and must run before anything writes to the
 * directory. Unreadable files pass the check, because later steps report them with the right remedy.
 *
 * @throws AppError `UPGRADE_UNSUPPORTED` if the version is too old, or the data has an unreviewed undo of a recovery.
 */
export const requireSupportedData = async (dataDir: string): Promise<void> => {
  const source = {
    subject: `the data in ${dataDir} was written by`,
    hint: `The data was not changed. Reinstall the older release to keep using it, or move ${dataDir} elsewhere to start with new data.`,
  };
  for (const file of IDENTITY_FILES) {
    const text = await readFileIfExists(join(dataDir, file)).catch(() => null);
    const error = text === null ? null : checkIdentityVersion(text, source);
    if (error !== null) throw error;
  }
  if (await hasUnreviewedUndo(dataDir))
    throw new AppError('UPGRADE_UNSUPPORTED', {
      message: `the data in ${dataDir} has an unfinished undo of a quorum recovery, which only Quorate 0.5.0 can finish`,
      hint: 'The data was not changed. Reinstall 0.5.0, start the recovered host and then the other replicas, and upgrade when all of them are ready.',
    });
};

/** Version 0.5.0 could undo a recovery. Until it has reviewed the undo, the data lacks the later revocations. */
const hasUnreviewedUndo = async (dataDir: string): Promise<boolean> => {
  const read = async (file: string) =>
    z.looseObject({}).safeParse(tryParseJson(await readFileIfExists(join(dataDir, file)).catch(() => null))).data ?? {};
  const { clusterId, generation } = await read('identity.json');
  const state = await read('recovery/state.json');
  const request = await read('recovery/requests.json');
  const awaited = await read('awaited-undos.json');
  if (state.phase === 'undoing' || state.phase === 'returning') return true;
  if (request.kind === 'undo' && request.outcome !== 'failed' && request.isReported === false) return true;
  // These two records stay behind if the host has since joined or restored another generation.
  const stateGeneration = state.phase === 'done' ? state.toGeneration : state.fromGeneration;
  if (state.unreviewedUndo !== undefined && (generation ?? stateGeneration) === stateGeneration) return true;
  const isCurrent = awaited.clusterId === clusterId && awaited.generation === generation;
  return isCurrent && Array.isArray(awaited.peers) && awaited.peers.length > 0;
};
