import type { Alert, Mute } from '@quorate/core/api/alerts';
import { capitalizeSentence } from '../../lib/format';

const ACRONYMS = /\b(?:ca|ha|ip|kvm|mtu|tls|vm)\b/g;

/**
 * Returns the title of the muted alert. A mute can outlast its alert or cover several alerts, and is then titled with
 * the words of its code, such as "VM backup overdue".
 *
 * @param alerts - The firing alerts, followed by the resolved alerts.
 */
export const getMuteTitle = (
  { code, subject }: Pick<Mute, 'code' | 'subject'>,
  alerts: readonly Pick<Alert, 'code' | 'subject' | 'title'>[],
): string => {
  const alert = alerts.find((other) => other.code === code && other.subject === subject);
  if (alert !== undefined) return alert.title;
  const text = code
    .toLowerCase()
    .replaceAll('_', ' ')
    .replace(ACRONYMS, (acronym) => acronym.toUpperCase());
  return capitalizeSentence(text) + (subject === null ? '' : ` (${subject})`);
};
