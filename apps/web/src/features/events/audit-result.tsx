import type { AuditEntry } from '@quorate/core/audit/entry';
import { StatusLabel } from '../../ui/status-label';
import type { Tone } from '../../ui/tone';

const RESULT_STYLES = {
  done: { tone: 'ok', label: 'Succeeded' },
  refused: { tone: 'warning', label: 'Rejected' },
  failed: { tone: 'critical', label: 'Failed' },
  unknown: { tone: 'neutral', label: 'Unknown' },
} as const satisfies Record<AuditEntry['result'], { tone: Tone; label: string }>;

export const resultLabel = (result: AuditEntry['result']): string => RESULT_STYLES[result].label;

/** Shows the result of an audit log entry, with its error code if it has one. */
export const AuditResult = ({ entry }: { readonly entry: Pick<AuditEntry, 'result' | 'code'> }) => (
  <span className="flex flex-wrap items-baseline gap-x-2">
    <StatusLabel tone={RESULT_STYLES[entry.result].tone}>{RESULT_STYLES[entry.result].label}</StatusLabel>
    {entry.code !== null && <span className="font-mono text-xs wrap-anywhere text-soft">{entry.code}</span>}
  </span>
);
