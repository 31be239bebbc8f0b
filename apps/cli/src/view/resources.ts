/** The default table and details of resources, for a kind that has no views of its own. */
import type { AnyResource } from '@quorate/core/api/resources';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatLabels, getLabelLines, NAME_COLUMN } from './labels';
import { type DisplayOptions, formatKeyValues, formatTable } from './table';

type Field = readonly [title: string, value: unknown];

const isScalar = (value: unknown): boolean => ['string', 'number', 'boolean'].includes(typeof value);

/** Converts `targetPort` to "Target port". */
const toTitle = (name: string): string =>
  name.charAt(0).toUpperCase() + name.slice(1).replaceAll(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);

/** If the spec and the status have a field with the same name, the status has the value that is in effect. */
const listFields = ({ spec, status: { conditions: _, observedGeneration: __, ...status } }: AnyResource): Field[] =>
  Object.entries({ ...(spec as object), ...status }).map(([name, value]) => [toTitle(name), value]);

/** Returns null for a value that is null, undefined or empty. */
const formatValue = (value: unknown): string | null => {
  if (value === null || value === undefined) return null;
  if (typeof value === 'boolean') return value ? 'yes' : 'no';
  const items = [value].flat();
  return items.every(isScalar) ? items.join(', ') || null : JSON.stringify(value);
};

/** Formats a table with the names, the scalar fields of the specs and statuses, and the labels. */
export const formatResourceTable = (resources: readonly AnyResource[], display: DisplayOptions): string => {
  const rows = resources.map((resource) => ({ ...resource, fields: new Map(listFields(resource)) }));
  const titles = rows.flatMap(({ fields }) =>
    [...fields.keys()].filter((title) => isScalar(fields.get(title)) && fields.get(title) !== ''),
  );
  return formatTable<(typeof rows)[number]>(
    [
      NAME_COLUMN,
      ...[...new Set(titles)].map((title, index) => ({
        title: title.toUpperCase(),
        cell: ({ fields }: (typeof rows)[number]) => formatValue(fields.get(title)) ?? '-',
        extra: index + 1,
      })),
      { title: 'LABELS', cell: ({ metadata }) => formatLabels(metadata.labels) },
    ],
    rows,
    display,
  );
};

/** Formats all fields of a resource. Objects and lists of objects are shown as JSON. */
export const formatResourceDetails = (resource: AnyResource): string =>
  formatKeyValues([
    ['Name', resource.metadata.fullName],
    ...getLabelLines(resource),
    ...listFields(resource).map(([title, value]) => [title, formatValue(value)] as const),
    ...resource.status.conditions.map(({ type, status, reason }) => [type, `${status} (${reason})`] as const),
  ]);

/** Formats one line for each record of a list that the replica cannot decode. */
export const formatUnreadable = ({ unreadable }: { readonly unreadable: readonly string[] }): string =>
  unreadable.map((name) => `The record of ${sanitizeLine(name)} cannot be read.\n`).join('');
