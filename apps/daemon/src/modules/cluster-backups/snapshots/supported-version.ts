/** Rejects cluster backups that an unsupported version of Quorate created. The checks never change a backup. */
import { basename } from 'node:path';
import { manifestFileName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { isAppError } from '@quorate/core/errors/app-error';
import { tryParseJson } from '@quorate/core/text/json';
import { requireSupportedVersion } from '@quorate/core/versions/oldest-supported';
import type { OpenSnapshot } from '@quorate/etcd/snapshot-api';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';

// These schemas have only the field that manifests and replica records have in every version.
const AnyManifestSchema = z.object({ versions: z.object({ quorate: z.string() }) });
const AnyReplicaRecordSchema = z.object({ quorateVersion: z.string() });

const requireSupportedBackup = (file: string, version: string): void =>
  requireSupportedVersion(version, {
    subject: `the cluster backup ${basename(file)} was created by`,
    hint: 'Use the Quorate release that created the backup to read or restore it.',
  });

/**
 * Checks the version in the manifest next to a snapshot file. A missing or invalid manifest passes.
 * @throws AppError `UPGRADE_UNSUPPORTED`.
 */
export const requireSupportedManifest = async (file: string): Promise<void> => {
  const manifest = AnyManifestSchema.safeParse(tryParseJson((await readFileIfExists(manifestFileName(file))) ?? ''));
  if (manifest.success) requireSupportedBackup(file, manifest.data.versions.quorate);
};

/**
 * Wraps `open`, so that it throws `UPGRADE_UNSUPPORTED` for a backup that is too old. A snapshot may have no manifest,
 * so the versions in its replica records are checked too.
 */
export const withVersionCheck =
  (open: OpenSnapshot): OpenSnapshot =>
  async (file, signal) => {
    await requireSupportedManifest(file);
    const opened = await open(file, signal);
    try {
      for (const { value } of (await opened.client.range({ prefix: keys.replicas }, { signal })).kvs) {
        const record = AnyReplicaRecordSchema.safeParse(tryParseJson(new TextDecoder().decode(value)));
        if (record.success) requireSupportedBackup(file, record.data.quorateVersion);
      }
      return opened;
    } catch (error) {
      await opened.close();
      throw error;
    }
  };

/**
 * Opens a snapshot only to check its version. A snapshot that cannot be opened passes, because its verification or
 * restore reports the reason.
 * @throws AppError `UPGRADE_UNSUPPORTED`.
 */
export const requireSupportedSnapshot = (open: OpenSnapshot, file: string, signal: AbortSignal): Promise<void> =>
  withVersionCheck(open)(file, signal).then(
    (opened) => opened.close(),
    (error: unknown) => (isAppError(error, 'UPGRADE_UNSUPPORTED') ? Promise.reject(error) : undefined),
  );
