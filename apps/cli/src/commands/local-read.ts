/** Support for `--local`, which reads from the connected replica without a quorum check and may return stale data. */
import type { Session } from '../session';
import { formatSeconds } from '../view/format';

export const LOCAL_OPTION = [
  '--local',
  "read the connected replica's local copy, which works without a quorum but may be out of date",
] as const;
export type LocalOption = { readonly local?: boolean | undefined };

/** Converts `--local` to the `consistency` field of an API request. */
export const toConsistencyInput = ({ local }: LocalOption): { readonly consistency?: 'local' } =>
  local ? { consistency: 'local' } : {};

/**
 * Warns on standard error that a response may be stale. `maxAgeMs` is undefined for a linearizable read, and null if
 * the age is unknown. JSON and YAML output get no warning, because they include `maxAgeMs`.
 */
export const warnIfStale = (
  { terminal, isJson }: Session,
  { maxAgeMs }: { readonly maxAgeMs?: number | null | undefined },
): void => {
  if (maxAgeMs === undefined || isJson) return;
  terminal.err(
    `Warning: this data was read without a quorum check and ${maxAgeMs === null ? 'its age is unknown' : `may be up to ${formatSeconds(Math.ceil(maxAgeMs / 1_000))} old`}.\n`,
  );
};
