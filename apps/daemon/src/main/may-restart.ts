/**
 * Whether this replica would come back from a restart. etcd and the listeners read their certificates when a connection begins: a replica whose
 * certificate has expired goes on with the connections it has, and is locked out the moment it restarts.
 */

import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { formatTime } from '@quorate/core/text/format';
import { readClusterCa } from '@quorate/pki/ca-files';
import { leafExpiry, leafFiles } from '@quorate/pki/leaf-files';
import type { ReplicaPaths } from '../config/paths';
import { readJoinerState } from '../modules/cluster/join/joiner-state';

/** A start may take this long before anybody looks at a certificate. */
const START_MS = 10 * 60_000;

/** Throws CERT_INVALID where it would not. A join brings certificates of its own; whoever holds the CA key issues anew at the start. */
export const requireComeback = async (
  paths: Pick<ReplicaPaths, 'dataDir' | 'caCertFile' | 'caKeyFile'>,
  nowMs: number,
): Promise<void> => {
  if ((await readJoinerState(paths.dataDir)) !== null) return;
  const ca = await readClusterCa({ certFile: paths.caCertFile, keyFile: paths.caKeyFile }).catch(() => null);
  if (ca === null || ca.keyPem !== null) return;
  const pkiDir = join(paths.dataDir, 'pki');
  const own = Object.values(leafFiles(pkiDir)).map(({ certFile }) => certFile);
  const over = (await leafExpiry(pkiDir)).find(
    ({ file, notAfter }) => own.includes(file) && notAfter.getTime() - nowMs < START_MS,
  );
  if (over === undefined) return;
  throw new AppError('CERT_INVALID', {
    message: `this replica would fail to restart, because ${over.file} is valid only until ${formatTime(over.notAfter.getTime())} and the replica has no CA key to renew it`,
    hint: 'Keep this replica running and start another voter. This replica will then download the CA key and renew its certificates automatically. After the renewal, you can restart this replica.',
    data: { file: over.file },
  });
};
