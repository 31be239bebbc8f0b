/** Converts between labels and the text that a user edits, which has one `key=value` pair per line. */
import {
  LabelKeySchema,
  type Labels,
  LabelValueSchema,
  MAX_LABELS,
  type Metadata,
} from '@quorate/core/resources/metadata';

/** Formats labels as lines, sorted by key. */
export const toLabelText = (labels: Labels): string =>
  Object.entries(labels)
    .map(([key, value]) => `${key}=${value}`)
    .sort()
    .join('\n');

/** Returns the form values `name`, `labels` and `description` of a resource, or empty values for a new resource. */
export const toMetadataDraft = ({ fullName = '', labels = {}, description = '' }: Partial<Metadata> = {}) => ({
  name: fullName,
  labels: toLabelText(labels),
  description,
});

/** Returns the key and value of each line. A line without "=" has an empty value. */
const parseLines = (text: string): readonly (readonly [key: string, value: string])[] =>
  text
    .split('\n')
    .filter((line) => line.trim() !== '')
    .map((line) => {
      const [key = '', ...rest] = line.split('=');
      return [key.trim(), rest.join('=').trim()];
    });

/** Converts the lines to labels. */
export const toLabels = (text: string): Labels => Object.fromEntries(parseLines(text));

/** Returns a message about the first invalid line, or null if all lines are valid. */
export const validateLabelText = (text: string): string | null => {
  const keys = new Set<string>();
  for (const [key, value] of parseLines(text)) {
    const keyIssue = LabelKeySchema.safeParse(key).error?.issues[0];
    if (keyIssue) return `“${key}” ${keyIssue.message}.`;
    const valueIssue = LabelValueSchema.safeParse(value).error?.issues[0];
    if (valueIssue) return `“${value}” ${valueIssue.message}.`;
    if (keys.has(key)) return `The key “${key}” appears more than once.`;
    keys.add(key);
  }
  return keys.size > MAX_LABELS ? `A resource can have at most ${MAX_LABELS} labels.` : null;
};

/**
 * Returns only the labels that the user has changed, so that an edit does not undo concurrent changes to other labels.
 * The value of a removed label is null.
 */
export const toLabelChanges = (original: Labels, text: string): Record<string, string | null> => {
  const edited = new Map(parseLines(text));
  const removed = Object.keys(original).filter((key) => !edited.has(key));
  const changed = [...edited].filter(([key, value]) => original[key] !== value);
  return Object.fromEntries([...removed.map((key) => [key, null] as const), ...changed]);
};
