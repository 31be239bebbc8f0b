/** What somebody types to make a job, and what the API is asked for. Pure. */
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { beginSentence } from '../../lib/format';
import { type FormRules, toOptional } from '../form/form-rules';

/** A kind of an external worker, named in the field beside. */
export const OTHER_KIND = 'other';

export type JobDraft = {
  /** One of the known kinds, or OTHER_KIND. */
  readonly choice: string;
  readonly otherKind: string;
  readonly payload: string;
  readonly queue: string;
  /** "0" to "9". */
  readonly priority: string;
  /** Empty: now. */
  readonly delay: string;
  /** Empty: any. */
  readonly replica: string;
};

/** Kinds that Quorate runs itself, each with an input to begin with. */
export const KIND_EXAMPLES: Readonly<Record<string, { readonly meaning: string; readonly payload: unknown }>> = {
  'http.request': {
    meaning:
      'Sends one HTTP request, such as a webhook call. The request is retried if the response status is 500 or higher.',
    payload: { url: 'https://example.org/hook', method: 'POST', body: { hello: 'world' } },
  },
  'command.run': {
    meaning: "Runs a command on a replica's host, without a shell. The replica's configuration must allow the command.",
    payload: { command: '/path/of/the/command', args: [] },
  },
};

export const pretty = (value: unknown): string => JSON.stringify(value, null, 2);

export const newJobDraft: JobDraft = {
  choice: 'http.request',
  otherKind: '',
  payload: pretty(KIND_EXAMPLES['http.request']?.payload),
  queue: 'default',
  priority: '5',
  delay: '',
  replica: '',
};

/** The draft with another kind. An input that nobody has changed makes room for the example of the new kind; `command`: one that some replica allows. */
export const withKind = (draft: JobDraft, choice: string, command?: string): JobDraft => {
  const exampleOf = (kind: string): string =>
    pretty(
      kind === 'command.run' && command !== undefined ? { command, args: [] } : (KIND_EXAMPLES[kind]?.payload ?? {}),
    );
  const isUntouched = draft.payload.trim() === '' || draft.payload === exampleOf(draft.choice);
  return { ...draft, choice, payload: isUntouched ? exampleOf(choice) : draft.payload };
};

export const kindOf = ({ choice, otherKind }: JobDraft): string => (choice === OTHER_KIND ? otherKind.trim() : choice);

export type JobWish = {
  readonly kind: string;
  readonly payload: Record<string, JsonValue>;
  readonly queue: string;
  readonly priority: number;
  readonly delay?: string;
  readonly replica?: string;
};
export type JsonValue = string | number | boolean | null | JsonValue[] | { [key: string]: JsonValue };

/** The values of a form that contains the fields of a job. */
export type JobValues = { readonly job: JobDraft };

/** Builds the request for a job. A payload that is not a JSON object is left empty, and `JOB_FORM.check` reports it. */
export const toJobInput = (draft: JobDraft): JobWish => {
  const payload = readPayload(draft.payload);
  return {
    kind: kindOf(draft),
    payload: typeof payload === 'string' ? {} : payload,
    queue: draft.queue.trim(),
    priority: Number(draft.priority),
    // A schedule's job rejects the key itself, even if its value is undefined.
    ...(draft.delay.trim() === '' ? {} : { delay: draft.delay.trim() }),
    replica: toOptional(draft.replica),
  };
};

/** Validates a new job. Only the server can check whether the payload suits the job's kind. */
export const JOB_FORM = {
  schema: EnqueueJobSchema,
  toInput: ({ job }) => toJobInput(job),
  fields: { kind: 'job.otherKind', payload: 'job.payload', queue: 'job.queue', delay: 'job.delay' },
  messages: {
    'job.otherKind': 'Use lowercase letters and digits separated by dots, such as mail.send.',
    'job.queue': 'Use lowercase letters, digits, ".", "_" or "-", and start with a letter or digit.',
    'job.delay': 'Enter a whole number and a unit, such as 30s, 15m, 6h or 7d.',
  },
  check: ({ job }) => {
    const payload = readPayload(job.payload);
    return { 'job.payload': typeof payload === 'string' ? payload : null };
  },
} satisfies FormRules<JobValues, JobWish>;

/** The object, or what is wrong with the text. */
const readPayload = (text: string): Record<string, JsonValue> | string => {
  try {
    const value: unknown = JSON.parse(text.trim() === '' ? '{}' : text);
    if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as Record<string, JsonValue>;
    return 'The payload must be a JSON object, such as { "name": "value" }.';
  } catch (error) {
    return `The payload is not valid JSON. ${beginSentence(error instanceof Error ? error.message : 'Parsing failed')}.`;
  }
};
