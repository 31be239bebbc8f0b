/**
 * Checks whether this replica would be able to start again after a restart. Certificates are verified only when a
 * connection is established. A replica with an expired certificate therefore keeps working over its existing
 * connections, but is locked out as soon as it restarts.
 */

import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { formatTime } from '@quorate/core/text/format';
import { readClusterCa } from '@quorate/pki/ca-files';
import { leafExpiry, leafFiles } from '@quorate/pki/leaf-files';
import type { ReplicaPaths } from '../config/paths';
import { readJoinerState } from '../modules/cluster/join/joiner-state';

/** The time that a start may take before the certificates are first verified. */
const STARTUP_MARGIN_MS = 10 * 60_000;

/**
 * Checks that this replica's certificates allow a restart. The check always passes during a join, which installs new
 * certificates, and on a replica with the CA key, which renews its certificates at startup.
 *
 * @throws AppError `CERT_INVALID` if a certificate has expired or expires within ten minutes.
 */
export const requireRestartable = async (
  paths: Pick<ReplicaPaths, 'dataDir' | 'caCertFile' | 'caKeyFile'>,
  nowMs: number,
): Promise<void> => {
  if ((await readJoinerState(paths.dataDir)) !== null) return;
  const ca = await readClusterCa({ certFile: paths.caCertFile, keyFile: paths.caKeyFile }).catch(() => null);
  if (ca === null || ca.keyPem !== null) return;
  const pkiDir = join(paths.dataDir, 'pki');
  const certFiles = Object.values(leafFiles(pkiDir)).map(({ certFile }) => certFile);
  const expiring = (await leafExpiry(pkiDir)).find(
    ({ file, notAfter }) => certFiles.includes(file) && notAfter.getTime() - nowMs < STARTUP_MARGIN_MS,
  );
  if (expiring === undefined) return;
  throw new AppError('CERT_INVALID', {
    message: `this replica would fail to restart, because ${expiring.file} is valid only until ${formatTime(expiring.notAfter.getTime())} and the replica has no CA key to renew it`,
    hint: 'Keep this replica running and start another voter. This replica will then download the CA key and renew its certificates automatically. After the renewal, you can restart this replica.',
    data: { file: expiring.file },
  });
};
