/** `--local`: a read from one replica alone. */
import type { Session } from '../session';
import { seconds } from '../view/words';

export const LOCAL = [
  '--local',
  "read the connected replica's local copy, which works without a quorum but may be out of date",
] as const;
export type LocalOption = { readonly local?: boolean };

export const consistencyOf = ({ local }: LocalOption): { readonly consistency?: 'local' } =>
  local ? { consistency: 'local' } : {};

/** On standard error; JSON has it in the answer. */
export const tellAge = (
  { terminal, isJson }: Session,
  { maxAgeMs }: { readonly maxAgeMs?: number | null | undefined },
): void => {
  if (maxAgeMs === undefined || isJson) return;
  terminal.err(
    `Warning: this data was read without a quorum check and ${maxAgeMs === null ? 'its age is unknown' : `may be up to ${seconds(Math.ceil(maxAgeMs / 1_000))} old`}.\n`,
  );
};
