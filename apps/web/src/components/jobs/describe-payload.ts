import { getTaskSubject, isTaskKind } from '@quorate/core/tasks/task-jobs';

/** The maximum length of a summary, in characters. */
const MAX_LENGTH = 160;

type Payload = Readonly<Record<string, unknown>>;

/**
 * Summarizes a job's payload in one line for the job list, such as "POST https://example.org/hook" or "/bin/sleep 5".
 * A built-in job that operates on a resource is summarized by that resource, such as "VM web1". Other payloads are
 * shown as JSON, and an empty payload as an empty string.
 */
export const describePayload = (kind: string, payload: Payload): string => {
  // A kind can have any name, including that of an inherited property such as "valueOf".
  const summarize = Object.hasOwn(SUMMARIZERS, kind) ? SUMMARIZERS[kind] : undefined;
  const summary = summarize?.(payload) ?? summarizeSubject(kind, payload) ?? summarizeAsJson(payload);
  const text = summary.replace(/\s+/g, ' ').trim();
  return text.length > MAX_LENGTH ? `${text.slice(0, MAX_LENGTH - 1)}…` : text;
};

const SUMMARIZERS: Readonly<Record<string, (payload: Payload) => string | null>> = {
  'http.request': ({ url, method }) =>
    typeof url === 'string' ? `${typeof method === 'string' ? method : 'POST'} ${url}` : null,
  'command.run': ({ command, args }) =>
    typeof command === 'string' ? [command, ...(Array.isArray(args) ? args.map(String) : [])].join(' ') : null,
};

const summarizeSubject = (kind: string, payload: Payload): string | null => {
  const subject = isTaskKind(kind) ? getTaskSubject({ kind, payload, replica: null }) : null;
  return subject && `${subject.type === 'vm' ? 'VM' : subject.type} ${subject.name}`;
};

const summarizeAsJson = (payload: Payload): string =>
  Object.keys(payload).length === 0 ? '' : JSON.stringify(payload);
