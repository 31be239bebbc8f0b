import type { AuditEntry } from '@quorate/core/api/audit';
import type { Tone } from '../../ui/tone';
import { ToneMark } from '../../ui/tone-mark';

const looks = {
  done: { tone: 'ok', label: 'Succeeded' },
  refused: { tone: 'warning', label: 'Denied' },
  failed: { tone: 'critical', label: 'Failed' },
  unknown: { tone: 'neutral', label: 'Unknown' },
} as const satisfies Record<AuditEntry['result'], { tone: Tone; label: string }>;

export const resultLabel = (result: AuditEntry['result']): string => looks[result].label;

/** What became of it. */
export const ResultMark = ({ entry }: { readonly entry: Pick<AuditEntry, 'result' | 'code'> }) => (
  <span className="flex flex-wrap items-baseline gap-x-2">
    <ToneMark tone={looks[entry.result].tone}>{looks[entry.result].label}</ToneMark>
    {entry.code !== null && <span className="font-mono text-xs wrap-anywhere text-soft">{entry.code}</span>}
  </span>
);
