// Describes and formats configuration errors, including where each invalid value was set.

import { AppError } from '@quorate/core/errors/app-error';

/** Where a value was set. `default` is also used for a key that is not set anywhere. */
export type ConfigOrigin =
  | { readonly from: 'default' }
  | { readonly from: 'file'; readonly file: string; readonly line: number }
  | { readonly from: 'environment'; readonly variable: string }
  | { readonly from: 'flag'; readonly flag: string };

/** One configuration error. It contains no secrets, so it is safe to print and log. */
export type ConfigProblem = {
  readonly file: string | null;
  readonly line: number | null;
  /** The location, such as "quorate.yaml:12", a variable or a flag. Empty if only the key is known. */
  readonly where: string;
  /** The dotted key, or an empty string if the problem concerns the whole file. */
  readonly key: string;
  /** The value as JSON, or null if there is no value to show. */
  readonly value: string | null;
  readonly rule: string;
};

/**
 * Builds a problem with its location. `file` is the configuration file that was read, if any. Missing keys are
 * attributed to that file.
 */
export const describeProblem = (
  {
    key,
    value,
    rule,
    isSecret,
  }: { readonly key: string; readonly value: unknown; readonly rule: string; readonly isSecret: boolean },
  origin: ConfigOrigin,
  file: string | null,
): ConfigProblem => {
  const location = toLocation(origin, file);
  return { ...location, key, value: formatValue(value, isSecret), rule };
};

/** Formats a problem as one line, such as `quorate.yaml:2 etcd.name = 7: must be a string`. */
export const formatConfigProblem = (problem: ConfigProblem): string => {
  const subject = problem.value === null ? problem.key : `${problem.key} = ${problem.value}`;
  return `${[problem.where, subject].filter((part) => part !== '').join(' ')}: ${problem.rule}`;
};

/** Creates one `CONFIG_INVALID` error that lists all problems, in its message and in `data.problems`. */
export const configInvalidError = (problems: readonly ConfigProblem[], cause?: unknown): AppError => {
  const count = problems.length === 1 ? '1 problem' : `${problems.length} problems`;
  const lines = problems.map((problem) => `  ${formatConfigProblem(problem)}`);
  return new AppError('CONFIG_INVALID', {
    message: [`the configuration has ${count}:`, ...lines].join('\n'),
    data: { problems },
    cause,
  });
};

/** Formats a value as truncated JSON. Secrets, and values that look like a token or an invitation, are hidden. */
const formatValue = (value: unknown, isSecret: boolean): string | null => {
  if (value === undefined) return null;
  const text = JSON.stringify(value) ?? String(value);
  if (isSecret || /qr[ti]_/.test(text)) return '(hidden)';
  return text.length > 200 ? `${text.slice(0, 200)}…` : text;
};

const toLocation = (origin: ConfigOrigin, file: string | null): Pick<ConfigProblem, 'file' | 'line' | 'where'> => {
  switch (origin.from) {
    case 'file':
      return { file: origin.file, line: origin.line, where: `${origin.file}:${origin.line}` };
    case 'environment':
      return { file: null, line: null, where: origin.variable };
    case 'flag':
      return { file: null, line: null, where: origin.flag };
    case 'default':
      return { file, line: null, where: file ?? '' };
  }
};
