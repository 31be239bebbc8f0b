/** Formats the plan of `quorate apply`, `quorate diff` and `quorate delete`. */

import type { FieldChange, FieldPath, PlannedResource } from '@quorate/core/api/manifests';
import { colorize, type Terminal } from '../terminal';
import { count } from './format';
import { sanitizeLine } from './table';

type Colors = Pick<Terminal, 'hasColor'>;

const ACTIONS = {
  create: { symbol: '+', style: 'green', planned: 'to create', done: 'created' },
  update: { symbol: '~', style: 'yellow', planned: 'to update', done: 'updated' },
  replace: { symbol: '!', style: 'red', planned: 'to replace', done: 'replaced' },
  delete: { symbol: '-', style: 'red', planned: 'to delete', done: 'deleted' },
  none: { symbol: ' ', style: 'bold', planned: 'unchanged', done: 'unchanged' },
} as const;

/** Longer values are shown on separate lines, one above the other. */
const MAX_INLINE_LENGTH = 60;

/** Formats the path of a field, such as `spec.nics[0].network`. */
export const formatFieldPath = (path: FieldPath): string =>
  path.map((part, index) => (typeof part === 'number' ? `[${part}]` : `${index === 0 ? '' : '.'}${part}`)).join('');

/** Names a resource, such as "VM web". */
export const formatResource = ({ kind, name }: PlannedResource): string => `${kind} ${sanitizeLine(name)}`;

/** Returns the past participle of an action, such as "created". */
export const formatFinishedAction = (action: PlannedResource['action']): string => ACTIONS[action].done;

/** Counts the resources by action, such as "2 to create, 1 unchanged" or "2 created, 1 unchanged". */
export const countActions = (resources: readonly PlannedResource[], tense: 'planned' | 'done'): string =>
  Object.entries(ACTIONS)
    .flatMap(([action, words]) => {
      const { length } = resources.filter((resource) => resource.action === action);
      return length === 0 ? [] : [`${length} ${words[tense]}`];
    })
    .join(', ');

/** Formats each resource that changes with its changed fields, followed by a summary. */
export const formatPlan = (resources: readonly PlannedResource[], terminal: Colors): string => {
  const lines = resources.flatMap((resource) => {
    const { action, changes, destroysData } = resource;
    if (action === 'none') return [];
    const title = colorize(
      terminal,
      ACTIONS[action].style,
      `${ACTIONS[action].symbol} ${action} ${formatResource(resource)}`,
    );
    return [
      title + formatMarks({ destroysData }, terminal),
      ...changes.flatMap((change) => formatChange(change, terminal)),
    ];
  });
  if (lines.length === 0) return `No changes to ${count(resources.length, 'resource')}.\n`;
  return `${lines.join('\n')}\n\nPlan: ${countActions(resources, 'planned')}.\n`;
};

/** Lists the VMs that get some of their changes only after a restart. Returns an empty string if there are none. */
export const formatRestartNotice = (resources: readonly PlannedResource[]): string => {
  const names = resources
    .filter(({ action, changes }) => action === 'update' && changes.some(({ needsRestart }) => needsRestart))
    .map(({ name }) => sanitizeLine(name));
  if (names.length === 0) return '';
  return `Some changes require a restart. Run "quorate vm reboot" for: ${names.join(', ')}\n`;
};

const formatMarks = ({ needsRestart, destroysData }: Partial<FieldChange>, terminal: Colors): string =>
  (needsRestart ? colorize(terminal, 'yellow', '  [requires restart]') : '') +
  (destroysData ? colorize(terminal, 'red', '  [DESTROYS DATA]') : '');

const formatChange = (change: FieldChange, terminal: Colors): string[] => {
  const field = `    ${sanitizeLine(formatFieldPath(change.path))}:`;
  const marks = formatMarks(change, terminal);
  if (change.isSecret) return [`${field} (secret value)${change.destroysData ? ' -> (removed)' : ''}${marks}`];
  const from = formatValue(change.from);
  const to = formatValue(change.to);
  if (from.length + to.length <= MAX_INLINE_LENGTH)
    return [`${field} ${change.from === undefined ? '' : `${from} -> `}${to}${marks}`];
  return [field + marks, ...formatLongValue('-', change.from), ...formatLongValue('+', change.to)];
};

const formatLongValue = (symbol: string, value: unknown): string[] =>
  value === undefined ? [] : [value].flat().map((item) => `      ${symbol} ${formatValue(item)}`);

const formatValue = (value: unknown): string => sanitizeLine(JSON.stringify(value) ?? '(removed)');
