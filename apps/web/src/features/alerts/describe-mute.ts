import type { Mute } from '@quorate/core/api/alerts';
import type { Incident } from '@quorate/core/api/incidents';
import { capitalizeSentence } from '../../lib/format';

const ACRONYMS = /\b(?:ca|ha|ip|kvm|mtu|tls|vm)\b/g;

/**
 * Returns the title of the muted incident. A mute can outlast its incident or cover several, and is then titled with
 * the words of its code, such as "VM backup overdue".
 */
export const getMuteTitle = (
  { code, subject }: Pick<Mute, 'code' | 'subject'>,
  incidents: readonly Pick<Incident, 'code' | 'subject' | 'title'>[],
): string => {
  const incident = incidents.find((other) => other.code === code && other.subject === subject);
  if (incident !== undefined) return incident.title;
  const text = code
    .toLowerCase()
    .replaceAll('_', ' ')
    .replace(ACRONYMS, (acronym) => acronym.toUpperCase());
  return capitalizeSentence(text) + (subject === null ? '' : ` (${subject})`);
};
