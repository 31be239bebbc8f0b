// Formats the text output of `quorate cluster audit`.

import type { ListAuditOutput } from '@quorate/core/api/audit';
import type { VerifyAuditOutput } from '@quorate/core/audit/chain';
import type { AuditEntry } from '@quorate/core/audit/entry';
import { formatTime } from '@quorate/core/text/format';
import { formatTable } from './table';

/** Formats a page of audit log entries, newest first, followed by the command that shows older entries. */
export const formatAuditEntries = ({ entries, nextCursor, searched }: ListAuditOutput): string => {
  const list =
    entries.length === 0
      ? `No matching entries found (${searched} searched).\n`
      : formatTable<AuditEntry>(
          [
            { title: 'CLASS', cell: (entry) => entry.class },
            { title: 'SEQ', cell: (entry) => String(entry.seq) },
            { title: 'TIME', cell: (entry) => formatTime(entry.at) },
            { title: 'ACTOR', cell: (entry) => entry.actor.name || entry.actor.kind },
            { title: 'SOURCE', cell: (entry) => entry.from },
            { title: 'ACTION', cell: (entry) => entry.action },
            { title: 'TARGET', cell: (entry) => entry.target },
            {
              title: 'RESULT',
              cell: (entry) => (entry.code === null ? entry.result : `${entry.result} (${entry.code})`),
            },
          ],
          entries,
        );
  return nextCursor === null ? list : `${list}\nOlder entries: quorate cluster audit list --cursor ${nextCursor}\n`;
};

/** Formats the summary of an audit log whose hash chains are intact. */
export const formatAuditVerification = ({ chains }: VerifyAuditOutput): string => {
  const lines = chains.map(({ class: name, entries, firstSeq, lastSeq, lastHash }) => {
    const subject = `The audit log of the class ${name}`;
    return `${subject} is intact (${entries} ${entries === 1 ? 'entry' : 'entries'}, ${firstSeq} to ${lastSeq}).\nLatest hash: ${lastHash}\n`;
  });
  return lines.length === 0 ? 'The audit log is empty.\n' : lines.join('');
};
