/**
 * Writes this replica's own replica record, which publishes its addresses, versions and certificate serials. The record
 * is written at each start and after the certificates are renewed.
 */
import { readFile } from 'node:fs/promises';
import { QUORATE_VERSION } from '@quorate/core/version';
import { publicKeySha256 } from '@quorate/pki/chain';
import { leafFiles } from '@quorate/pki/leaf-files';
import { readLocalSerials } from '@quorate/pki/revocation-list';
import type { ServiceContext } from '../../../platform/context';
import type { WithClusterStores } from '../stores';

type LocalRecordContext = Pick<ServiceContext, 'clock' | 'generation' | 'self'> &
  WithClusterStores & { readonly pkiDir: string };

/** Writes the current addresses, versions, public key hash and certificate serials to this replica's record. */
export const writeLocalReplicaRecord = async (
  context: LocalRecordContext,
  etcdVersion: string,
  signal: AbortSignal,
): Promise<void> => {
  const { memberId, name, replicaUrl, publicUrl } = context.self();
  const record = {
    v: 1 as const,
    memberId,
    name,
    replicaUrl,
    publicUrl,
    quorateVersion: QUORATE_VERSION,
    etcdVersion,
    publicKeySha256: publicKeySha256(await readFile(leafFiles(context.pkiDir).replica.certFile, 'utf8')),
    certificates: await readLocalSerials(context.pkiDir),
  };
  await context.stores.replicas.save(
    { ...record, generation: context.generation, updatedAtMs: context.clock.now() },
    { signal },
  );
};

/**
 * Rewrites the replica record if it does not list all certificates in use. The removal of this member revokes only the
 * certificates in the record.
 */
export const publishCertificateSerials = async (context: LocalRecordContext, signal: AbortSignal): Promise<void> => {
  const currentSerials = await readLocalSerials(context.pkiDir);
  const records = await context.stores.replicas.list({ serializable: true, signal });
  const stored = records.find(({ memberId }) => memberId === context.self().memberId);
  if (stored !== undefined && !currentSerials.every((serial) => stored.certificates?.includes(serial)))
    await writeLocalReplicaRecord(context, stored.etcdVersion, signal);
};
