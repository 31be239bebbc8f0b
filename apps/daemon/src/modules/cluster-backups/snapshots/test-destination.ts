/** Tests on one replica whether a directory or an object store can hold backups, before the policy uses it. */

import {
  DESTINATION_TEST_PATH,
  type DestinationTest,
  type DestinationTestResult,
  DestinationTestResultSchema,
} from '@quorate/core/cluster-backups/snapshots/destination-test';
import { getLineageFolder } from '@quorate/core/cluster-backups/snapshots/off-site-location';
import type { S3Config } from '@quorate/core/config/off-site-schema';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { withTimeout } from '@quorate/kit/abort';
import { randomHex } from '@quorate/kit/ids';
import { isolateBackupDir } from './backup-disk';
import { requireReplicaUrl } from './catalog-loops';
import type { SnapshotContext } from './context';
import { connectToBucket } from './follow-ups';
import { prepareSnapshotDir } from './snapshot-dir';

type TestContext = Pick<SnapshotContext, 'backupPolicy' | 'ca' | 'clusterKey' | 'gate' | 'paths' | 'proxySettings'>;

/** Clients wait a minute for the response. */
const TEST_TIMEOUT_MS = 20_000;
const CALL_TIMEOUT_MS = 30_000;
/** The default remedy is about a backup that failed, and promises a retry. */
const DIRECTORY_HINT =
  'Choose a directory that is mounted and that quorated can write to. Its systemd unit allows /var/backups, /srv and /mnt.';

/** Tests a destination on this replica. Throws only the reason of the signal. */
export const testDestination = async (
  context: TestContext,
  { dir, s3 }: DestinationTest,
  signal: AbortSignal,
): Promise<DestinationTestResult> => {
  const deadline = withTimeout(signal, TEST_TIMEOUT_MS);
  try {
    if (dir !== undefined) await testDirectory(context, dir);
    // A learner gets the cluster key, which decrypts the secret, only when it is promoted.
    if (s3 !== undefined && context.clusterKey() !== null) await testBucket(context, s3, deadline);
    return { problem: null };
  } catch (thrown) {
    signal.throwIfAborted();
    const { message, hint } = toAppError(thrown);
    if (isAppError(thrown, 'BACKUP_DIR_UNUSABLE'))
      return { problem: { message, hint: hint === getErrorDefinition(thrown.code).remedy ? DIRECTORY_HINT : hint } };
    const timeout = { message: 'the destination did not respond', hint: 'Check that the host can reach it.' };
    return { problem: deadline.aborted ? timeout : { message, hint } };
  }
};

/** Tests a destination on any replica. Throws the errors of a call, unless the replica is too old for the test. */
export const testDestinationOn = (
  context: SnapshotContext,
  { replica, request }: { readonly replica: string; readonly request: DestinationTest },
  signal: AbortSignal,
): Promise<DestinationTestResult> =>
  replica === context.self().name
    ? testDestination(context, request, signal)
    : context
        .client()
        .call({
          url: requireReplicaUrl(context, replica),
          method: 'POST',
          path: DESTINATION_TEST_PATH,
          body: request,
          schema: DestinationTestResultSchema,
          timeoutMs: CALL_TIMEOUT_MS,
          signal,
        })
        .catch((error: unknown) => (isAppError(error, 'NOT_FOUND') ? { problem: null } : Promise.reject(error)));

const testDirectory = async ({ backupPolicy, paths }: TestContext, dir: string): Promise<void> => {
  isolateBackupDir(dir, paths.dataDir);
  await backupPolicy.requireMounted(dir);
  await prepareSnapshotDir(dir);
};

/** Lists, writes, reads and deletes, as backups do. A suspended cluster must not write, so it only lists. */
const testBucket = async (context: TestContext, s3: S3Config, signal: AbortSignal): Promise<void> => {
  const key = `${getLineageFolder(s3, { clusterId: context.ca().clusterId, lineage: '' })}write-test-${randomHex(8)}.json`;
  const objects = await connectToBucket(context, s3);
  try {
    await objects.list(key, signal);
    if (!context.gate.isOpen()) return;
    const pass = context.gate.pass(signal);
    const text = JSON.stringify({ key });
    await objects.putText(key, text, pass);
    const found = await objects.getText(key, signal).finally(() => objects.remove(key, pass));
    if (found !== text)
      throw new AppError('CONFLICT', {
        message: 'the object store did not return a test object that it had accepted',
        hint: 'Check that the endpoint is an S3 API, and that no proxy changes or caches its responses.',
      });
  } finally {
    objects.close();
  }
};
