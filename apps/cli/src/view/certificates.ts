import type { Certificate, ListCertificatesOutput } from '@quorate/core/api/certificates';
import { oneLine, table } from './table';
import { until } from './words';

type Row = Certificate & { readonly replica: string };

/** One line per certificate of each replica, the one that ends first on top; then the replicas that did not answer. */
export const certificatesView = ({ replicas, now }: ListCertificatesOutput): string => {
  const nowMs = Date.parse(now);
  const rows: readonly Row[] = replicas
    .flatMap(({ name, certificates }) => (certificates ?? []).map((certificate) => ({ ...certificate, replica: name })))
    .toSorted((a, b) => Date.parse(a.notAfter) - Date.parse(b.notAfter));
  const silent = replicas
    .filter(({ certificates }) => certificates === null)
    .map(({ name }) => `${oneLine(name)} did not respond.\n`);
  const list = rows.length === 0 ? 'No certificates have been reported yet.\n' : table<Row>(columns(nowMs), rows);
  return silent.length === 0 ? list : `${list}\n${silent.join('')}`;
};

const columns = (nowMs: number) => [
  { title: 'REPLICA', cell: (row: Row) => row.replica },
  { title: 'PURPOSE', cell: (row: Row) => row.use },
  {
    title: 'EXPIRES',
    cell: (row: Row) =>
      Date.parse(row.notAfter) <= nowMs ? `EXPIRED ${until(row.notAfter, nowMs)}` : until(row.notAfter, nowMs),
  },
  { title: 'NOT AFTER', cell: (row: Row) => row.notAfter.slice(0, 10) },
  { title: 'RENEWAL', cell: (row: Row) => (row.isRenewed ? 'automatic' : 'manual') },
  { title: 'SUBJECT', cell: (row: Row) => row.subject },
  { title: 'HOSTS', cell: (row: Row) => row.hosts.join(',') },
];
