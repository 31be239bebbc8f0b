/** The values of the job form, and their conversion to an API request. */
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { capitalizeSentence } from '../../lib/format';
import { type FormRules, toOptional } from '../form/form-rules';

/** The value of `choice` for a kind that an external worker runs. The kind's name is then in `otherKind`. */
export const OTHER_KIND = 'other';

export type JobDraft = {
  /** A built-in job kind, or `OTHER_KIND`. */
  readonly choice: string;
  readonly otherKind: string;
  readonly payload: string;
  readonly queue: string;
  /** A digit from "0" (highest) to "9" (lowest). */
  readonly priority: string;
  /** A duration such as "15m", or empty for no delay. */
  readonly delay: string;
  /** The name of the replica that must run the job, or empty for any replica. */
  readonly replica: string;
};

/** The built-in job kinds, each with a description and an example payload. */
export const KIND_EXAMPLES: Readonly<Record<string, { readonly meaning: string; readonly payload: unknown }>> = {
  'http.request': {
    meaning:
      'Sends one HTTP request, such as a webhook call. The request is retried if the response status is 500 or higher.',
    payload: { url: 'https://example.org/hook', method: 'POST', body: { hello: 'world' } },
  },
  'command.run': {
    meaning: "Runs a command on a host, without a shell. The host's configuration must allow the command.",
    payload: { command: '/path/of/the/command', args: [] },
  },
};

/** Formats a value as indented JSON. */
export const formatJson = (value: unknown): string => JSON.stringify(value, null, 2);

export const newJobDraft: JobDraft = {
  choice: 'http.request',
  otherKind: '',
  payload: formatJson(KIND_EXAMPLES['http.request']?.payload),
  queue: 'default',
  priority: '5',
  delay: '',
  replica: '',
};

/**
 * Returns the draft with a different kind. An unedited payload is replaced with the new kind's example. `command` is an
 * allowed command to use in the example for `command.run`.
 */
export const withKind = (draft: JobDraft, choice: string, command?: string): JobDraft => {
  const formatExample = (kind: string): string =>
    formatJson(
      kind === 'command.run' && command !== undefined ? { command, args: [] } : (KIND_EXAMPLES[kind]?.payload ?? {}),
    );
  const isUntouched = draft.payload.trim() === '' || draft.payload === formatExample(draft.choice);
  return { ...draft, choice, payload: isUntouched ? formatExample(choice) : draft.payload };
};

/** Returns the job kind that the draft selects. */
export const getDraftKind = ({ choice, otherKind }: JobDraft): string =>
  choice === OTHER_KIND ? otherKind.trim() : choice;

export type JobRequest = {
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
export const toJobInput = (draft: JobDraft): JobRequest => {
  const payload = parsePayload(draft.payload);
  return {
    kind: getDraftKind(draft),
    payload: typeof payload === 'string' ? {} : payload,
    queue: draft.queue.trim(),
    priority: Number(draft.priority),
    // A schedule's job rejects the key itself, even if its value is undefined.
    ...(draft.delay.trim() === '' ? {} : { delay: draft.delay.trim() }),
    replica: toOptional(draft.replica),
  };
};

const NAME_RULE =
  'Use up to 128 characters without double quotes, backslashes or a leading "-". Do not use another spelling of a built-in name.';

/** Validates a new job. Only the server can check whether the payload suits the job's kind. */
export const JOB_FORM = {
  schema: EnqueueJobSchema,
  toInput: ({ job }) => toJobInput(job),
  fields: { kind: 'job.otherKind', payload: 'job.payload', queue: 'job.queue', delay: 'job.delay' },
  messages: {
    'job.otherKind': `Enter a name such as mail.send. ${NAME_RULE}`,
    'job.queue': `Enter a name such as mail. ${NAME_RULE}`,
    'job.delay': 'Enter a number and a unit, such as 30s, 15m, 6h or 7d.',
  },
  check: ({ job }) => {
    const payload = parsePayload(job.payload);
    return { 'job.payload': typeof payload === 'string' ? payload : null };
  },
} satisfies FormRules<JobValues, JobRequest>;

/** Parses the payload. Returns an error message if the text is not a JSON object. */
const parsePayload = (text: string): Record<string, JsonValue> | string => {
  try {
    const value: unknown = JSON.parse(text.trim() === '' ? '{}' : text);
    if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as Record<string, JsonValue>;
    return 'The payload must be a JSON object, such as { "name": "value" }.';
  } catch (error) {
    return `The payload is not valid JSON. ${capitalizeSentence(error instanceof Error ? error.message : 'Parsing failed')}.`;
  }
};
