import type { VerifyAuditOutput } from '@quorate/core/audit/chain';
import { formatCount } from '../../lib/format';
import type { Tone } from '../../ui/tone';

export type Verdict = { readonly tone: Tone; readonly title: string; readonly text: string };

/** Converts the result of a hash chain verification to the tone, title and text of a notice. */
export const describeVerification = ({ ok, entries, chains, problem }: VerifyAuditOutput): Verdict => {
  if (problem !== null)
    return {
      tone: 'critical',
      title: `Audit log verification failed at entry ${formatCount(problem.seq)}`,
      text: `${problem.message}. Export the log now and compare it with an earlier export. Entries before this entry can be trusted, but later entries cannot.`,
    };
  if (!ok)
    return {
      tone: 'critical',
      title: 'Audit log verification failed',
      text: 'The verification did not identify the affected entry. Export the audit log and inspect it.',
    };
  if (entries === 0)
    return { tone: 'info', title: 'The audit log is empty', text: 'No changes have been recorded yet.' };
  const ranges = chains.map(({ class: name, firstSeq, lastSeq }) => {
    const range = `${formatCount(firstSeq ?? 0)} to ${formatCount(lastSeq ?? 0)}`;
    return name === 'security' ? range : `${name} ${range}`;
  });
  return {
    tone: 'ok',
    title: 'The audit log is intact',
    text: `Verified the hash chain of ${formatCount(entries)} ${entries === 1 ? 'entry' : 'entries'} (${ranges.join(', ')}). No entries are missing or modified.`,
  };
};
