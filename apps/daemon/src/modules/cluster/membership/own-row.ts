/** What this replica tells the cluster about itself, in its own row: at each start, and when its certificates are new. */
import { readFile } from 'node:fs/promises';
import { QUORATE_VERSION } from '@quorate/core/version';
import { publicKeySha256 } from '@quorate/pki/chain';
import { leafFiles } from '@quorate/pki/leaf-files';
import { ownSerials } from '@quorate/pki/revocation-list';
import type { Here } from '../../../platform/context';
import type { WithClusterStores } from '../stores';

type RowHere = Pick<Here, 'clock' | 'generation' | 'self'> & WithClusterStores & { readonly pkiDir: string };

export const writeOwnRow = async (here: RowHere, etcdVersion: string, signal: AbortSignal): Promise<void> => {
  const { memberId, name, replicaUrl, publicUrl } = here.self();
  const row = {
    v: 1 as const,
    memberId,
    name,
    replicaUrl,
    publicUrl,
    quorateVersion: QUORATE_VERSION,
    etcdVersion,
    publicKeySha256: publicKeySha256(await readFile(leafFiles(here.pkiDir).replica.certFile, 'utf8')),
    certificates: await ownSerials(here.pkiDir),
  };
  await here.stores.replicas.save({ ...row, generation: here.generation, updatedAtMs: here.clock.now() }, { signal });
};

/** Whoever removes this member has to know which certificates end with it: writes the row anew when it does not name those that are in use. */
export const tellCertificates = async (here: RowHere, signal: AbortSignal): Promise<void> => {
  const present = await ownSerials(here.pkiDir);
  const rows = await here.stores.replicas.list({ serializable: true, signal });
  const known = rows.find(({ memberId }) => memberId === here.self().memberId);
  if (known !== undefined && !present.every((serial) => known.certificates?.includes(serial)))
    await writeOwnRow(here, known.etcdVersion, signal);
};
