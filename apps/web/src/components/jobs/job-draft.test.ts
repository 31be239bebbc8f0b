import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { describe, expect, it } from 'vitest';
import { readForm } from '../form/form-rules';
import { formatJson, JOB_FORM, KIND_EXAMPLES, newJobDraft, OTHER_KIND, withKind } from './job-draft';

const readJobDraft = (job: typeof newJobDraft) => readForm(JOB_FORM, { job });
const getErrors = (overrides: Partial<typeof newJobDraft>) => {
  const result = readJobDraft({ ...newJobDraft, ...overrides });
  return result.ok ? {} : result.errors;
};

describe('the job form', () => {
  it.each(Object.keys(KIND_EXAMPLES))('builds a valid request from the example for %s', (kind) => {
    const result = readJobDraft(withKind(newJobDraft, kind));
    expect(result.ok && EnqueueJobSchema.strict().safeParse(result.input).success).toBe(true);
  });

  it('sends only the fields that were filled in', () => {
    const result = readJobDraft({
      ...newJobDraft,
      choice: OTHER_KIND,
      otherKind: ' mail.send ',
      payload: '',
      delay: ' 15m ',
      replica: 'r2',
      priority: '0',
    });
    expect(result).toEqual({
      ok: true,
      input: { kind: 'mail.send', payload: {}, queue: 'default', priority: 0, delay: '15m', replica: 'r2' },
    });
  });

  it('reports the position of a JSON syntax error', () => {
    expect(getErrors({ payload: '{"a": 1,}' })['job.payload']).toMatch(/^The payload is not valid JSON\. .*position 8/);
  });

  it.each(['[1]', '7', 'null', '"text"'])('rejects the payload %s because it is not an object', (payload) => {
    expect(getErrors({ payload })['job.payload']).toContain('must be a JSON object');
  });

  it('reports exactly the invalid fields', () => {
    expect(
      Object.keys(
        getErrors({ choice: OTHER_KIND, otherKind: 'VM.create', queue: '-x', delay: 'soon', payload: '{' }),
      ).toSorted(),
    ).toEqual(['job.delay', 'job.otherKind', 'job.payload', 'job.queue']);
  });

  it.each(['a', 'mail.send', 'a.b.c.d.e', 'a.b.c.d.e.f', 'A', '9a', 'a..b', ''])(
    'validates the kind "%s" the same way as the API',
    (otherKind) => {
      const isValid = EnqueueJobSchema.safeParse({ kind: otherKind }).success;
      expect(getErrors({ choice: OTHER_KIND, otherKind })['job.otherKind'] === undefined).toBe(isValid);
    },
  );

  it.each(['5s', '100ms', '1d', '5', 's', '-1s', '1.5h'])(
    'validates the delay "%s" the same way as the API',
    (delay) => {
      const isValid = EnqueueJobSchema.safeParse({ kind: 'a', delay }).success;
      expect(getErrors({ delay })['job.delay'] === undefined).toBe(isValid);
    },
  );
});

describe('withKind', () => {
  it("switches to the new kind's example if the payload was not edited", () => {
    expect(withKind(newJobDraft, 'command.run').payload).toBe(formatJson(KIND_EXAMPLES['command.run']?.payload));
    expect(withKind(newJobDraft, OTHER_KIND).payload).toBe('{}');
    expect(withKind(newJobDraft, 'command.run', '/usr/local/bin/a').payload).toContain('/usr/local/bin/a');
  });

  it('keeps an edited payload', () => {
    expect(withKind({ ...newJobDraft, payload: '{"a":1}' }, 'command.run').payload).toBe('{"a":1}');
  });
});
