/** What this replica tells the cluster about itself, in its own row: at each start, and when its certificates are new. */
import { QUORATE_VERSION } from '@quorate/core/version';
import type { Here } from '../../here';
import { ownSerials } from '../../pki/revocation-list';

type RowHere = Pick<Here, 'clock' | 'generation' | 'self' | 'stores'> & { readonly pkiDir: string };

/** Those of the months before still hold, for the same keys. */
const KEPT_SERIALS = 24;

export const writeOwnRow = async (here: RowHere, etcdVersion: string, signal: AbortSignal): Promise<void> => {
  const { memberId, name, replicaUrl, publicUrl } = here.self();
  const before = (await here.stores.replicas.list({ serializable: true, signal })).find((one) => one.memberId === memberId)?.certificates ?? [];
  const row = {
    v: 1 as const,
    memberId,
    name,
    replicaUrl,
    publicUrl,
    quorateVersion: QUORATE_VERSION,
    etcdVersion,
    certificates: [...new Set([...(await ownSerials(here.pkiDir)), ...before])].slice(0, KEPT_SERIALS),
  };
  await here.stores.replicas.save({ ...row, generation: here.generation, updatedAtMs: here.clock.now() }, { signal });
};

/** Whoever removes this member has to know which certificates end with it: writes the row anew when it does not name those that are in use. */
export const tellCertificates = async (here: RowHere, signal: AbortSignal): Promise<void> => {
  const [present, rows] = [await ownSerials(here.pkiDir), await here.stores.replicas.list({ serializable: true, signal })];
  const known = rows.find(({ memberId }) => memberId === here.self().memberId);
  if (known !== undefined && !present.every((serial) => known.certificates?.includes(serial))) await writeOwnRow(here, known.etcdVersion, signal);
};
