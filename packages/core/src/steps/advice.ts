/**
 * Text for people that carries its next steps as data. The text quotes each step's command, which suits the CLI and the
 * API. The dashboard shows a link in place of the command.
 */
import { type Action, formatCommand } from './actions';
import type { Step } from './step-schema';

/** `String(advice)` is the text. */
export type Advice = { readonly steps: readonly Step[]; readonly toString: () => string };
/** A sentence with or without steps. */
export type Wording = string | Advice;

/** A text, or a record whose texts may have steps. */
type StepSource = string | { readonly steps?: readonly Step[] | undefined } | null | undefined;

/** Joins a stored or received text with the steps of its record. Steps that the text does not quote are left out. */
export const withSteps = (text: string, steps: readonly Step[] = []): Advice => ({
  steps: steps.filter(({ command }) => text.includes(`"${command}"`)),
  toString: () => text,
});

/**
 * Returns a step, whose text is its quoted command.
 *
 * @param target - The name or ID that the action applies to, or null if the user must choose it.
 * @param rest - What follows the target in the command, such as "--pool POOL". A placeholder for the target belongs here.
 */
export const step = (action: Action, target: string | number | null = null, rest = ''): Advice => {
  const name = target === null ? null : `${target}`;
  const command = formatCommand(action, name, rest);
  return withSteps(`"${command}"`, [{ action, target: name, command }]);
};

/** Quotes a command that is no step, because in this situation it works only in a shell, such as without quorum. */
export const shellCommand = (words: string): string => `"quorate ${words}"`;

/** Builds a sentence and collects the steps of its values: advice`Wait for the job with ${step('wait-for-job', id)}.` */
export const advice = (
  parts: TemplateStringsArray,
  ...values: readonly (Wording | number | null | undefined)[]
): Advice =>
  withSteps(String.raw({ raw: parts }, ...values), listSteps(...values.filter((value) => typeof value === 'object')));

/** Joins sentences, and skips those that are missing or empty. */
export const joinAdvice = (parts: readonly (Wording | null | undefined)[], separator = ' '): Advice =>
  withSteps(
    parts
      .map((part) => String(part ?? ''))
      .filter((text) => text !== '')
      .join(separator),
    listSteps(...parts),
  );

/** Lists the steps of texts and records, each once. */
export const listSteps = (...sources: readonly StepSource[]): Step[] => {
  const steps = sources.flatMap((source) => (typeof source === 'string' ? [] : (source?.steps ?? [])));
  return [...new Map(steps.map((item) => [item.command, item])).values()];
};

/** Returns the `steps` field to spread into a record that holds these texts. The field is absent without steps. */
export const stepsOf = (...sources: readonly StepSource[]): { steps?: Step[] } => {
  const steps = listSteps(...sources);
  return steps.length === 0 ? {} : { steps };
};
