import type { Certificate, ListCertificatesOutput } from '@quorate/core/api/certificates';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatTimeUntil } from './format';
import { formatTable } from './table';

type Row = Certificate & { readonly replica: string };

/**
 * Formats the output of `quorate cluster certificate list`: one row per certificate, earliest expiration first, followed by the
 * replicas that did not respond.
 */
export const formatCertificates = ({ replicas, now }: ListCertificatesOutput): string => {
  const nowMs = Date.parse(now);
  const rows: readonly Row[] = replicas
    .flatMap(({ name, certificates }) => (certificates ?? []).map((certificate) => ({ ...certificate, replica: name })))
    .toSorted((a, b) => Date.parse(a.notAfter) - Date.parse(b.notAfter));
  const unresponsiveLines = replicas
    .filter(({ certificates }) => certificates === null)
    .map(({ name }) => `${sanitizeLine(name)} did not respond.\n`);
  const list = rows.length === 0 ? 'No certificates have been reported yet.\n' : formatTable<Row>(columns(nowMs), rows);
  return unresponsiveLines.length === 0 ? list : `${list}\n${unresponsiveLines.join('')}`;
};

const columns = (nowMs: number) => [
  { title: 'REPLICA', cell: (row: Row) => row.replica },
  { title: 'PURPOSE', cell: (row: Row) => row.use },
  {
    title: 'EXPIRES',
    cell: (row: Row) =>
      Date.parse(row.notAfter) <= nowMs
        ? `EXPIRED ${formatTimeUntil(row.notAfter, nowMs)}`
        : formatTimeUntil(row.notAfter, nowMs),
  },
  { title: 'NOT AFTER', cell: (row: Row) => row.notAfter.slice(0, 10) },
  { title: 'RENEWAL', cell: (row: Row) => (row.isRenewed ? 'automatic' : 'manual') },
  { title: 'SUBJECT', cell: (row: Row) => row.subject },
  { title: 'HOSTS', cell: (row: Row) => row.hosts.join(',') },
];
