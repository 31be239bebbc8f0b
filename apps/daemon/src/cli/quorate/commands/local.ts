/** `--local`: a read from one replica alone. */
import type { Session } from '../session';
import { seconds } from '../view/words';

export const LOCAL = ['--local', 'as the replica that is asked has it: works without a quorum, and says how old it may be'] as const;
export type LocalOption = { readonly local?: boolean };

export const consistencyOf = ({ local }: LocalOption): { readonly consistency?: 'local' } => (local ? { consistency: 'local' } : {});

/** On standard error; JSON has it in the answer. */
export const tellAge = ({ terminal, isJson }: Session, { maxAgeMs }: { readonly maxAgeMs?: number | null | undefined }): void => {
  if (maxAgeMs === undefined || isJson) return;
  terminal.err(`not confirmed: ${maxAgeMs === null ? 'nobody knows how old this is' : `this may be ${seconds(Math.ceil(maxAgeMs / 1_000))} old`}\n`);
};
