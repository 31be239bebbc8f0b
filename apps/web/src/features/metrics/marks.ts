/** Converts events and a VM's edits to the marks on a chart's time axis. */
import type { VmActivityItem } from '@quorate/core/api/vm-activity';
import type { QuorateEvent } from '@quorate/core/events/event';

/** A chart shows the first letter of the label. */
export const MARK_KINDS = {
  migration: { label: 'Migration', className: 'text-info' },
  backup: { label: 'Backup', className: 'text-ok' },
  edit: { label: 'Edit', className: 'text-warning' },
  state: { label: 'State change', className: 'text-soft' },
} as const;

export type Mark = {
  readonly id: string;
  readonly atMs: number;
  readonly kind: keyof typeof MARK_KINDS;
  readonly text: string;
};

/** The event types that are marked. */
export const EVENT_MARKS: Partial<Record<QuorateEvent['type'], Mark['kind']>> = {
  'vm.migrated': 'migration',
  'vm.backed-up': 'backup',
  'vm.backup-failed': 'backup',
  'vm.started': 'state',
  'vm.stopped': 'state',
  'vm.rebooted': 'state',
  'vm.restarted': 'state',
  'vm.restored': 'state',
  'vm.failed': 'state',
  'node.ready': 'state',
  'node.not-ready': 'state',
  'node.drained': 'state',
  'pool.changed': 'edit',
};

export const toEventMarks = (events: readonly QuorateEvent[]): Mark[] =>
  events.flatMap(({ id, at, type, detail }) => {
    const kind = EVENT_MARKS[type];
    return kind === undefined ? [] : [{ id, atMs: Date.parse(at), kind, text: detail }];
  });

/** An edit is a request that has changed at least one value. */
export const toEditMarks = (items: readonly VmActivityItem[]): Mark[] =>
  items.flatMap(({ id, at, user, changes, error }) => {
    if (changes.length === 0 || error !== null) return [];
    const values = changes.map(({ field, before, after }) => `${field}: ${before ?? 'none'} → ${after ?? 'none'}`);
    const text = `${values.join(', ')}${user === null ? '' : ` (by ${user})`}`;
    return [{ id, atMs: Date.parse(at), kind: 'edit', text }];
  });
