import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { describe, expect, it } from 'vitest';
import { readForm } from '../form/form-rules';
import { JOB_FORM, KIND_EXAMPLES, newJobDraft, OTHER_KIND, pretty, withKind } from './job-draft';

const readJobDraft = (job: typeof newJobDraft) => readForm(JOB_FORM, { job });
const problemsOf = (part: Partial<typeof newJobDraft>) => {
  const read = readJobDraft({ ...newJobDraft, ...part });
  return read.ok ? {} : read.errors;
};

describe('the job form', () => {
  it.each(Object.keys(KIND_EXAMPLES))('makes of the example of %s what the API takes', (kind) => {
    const read = readJobDraft(withKind(newJobDraft, kind));
    expect(read.ok && EnqueueJobSchema.strict().safeParse(read.input).success).toBe(true);
  });

  it('asks only for what was filled in', () => {
    const read = readJobDraft({
      ...newJobDraft,
      choice: OTHER_KIND,
      otherKind: ' mail.send ',
      payload: '',
      delay: ' 15m ',
      replica: 'r2',
      priority: '0',
    });
    expect(read).toEqual({
      ok: true,
      input: { kind: 'mail.send', payload: {}, queue: 'default', priority: 0, delay: '15m', replica: 'r2' },
    });
  });

  it('says where the JSON ends to be JSON', () => {
    expect(problemsOf({ payload: '{"a": 1,}' })['job.payload']).toMatch(
      /^The payload is not valid JSON\. .*position 8/,
    );
  });

  it.each(['[1]', '7', 'null', '"text"'])('wants an object and not %s', (payload) => {
    expect(problemsOf({ payload })['job.payload']).toContain('must be a JSON object');
  });

  it('names every field that is wrong, and no other', () => {
    expect(
      Object.keys(
        problemsOf({ choice: OTHER_KIND, otherKind: 'Mail', queue: '-x', delay: 'soon', payload: '{' }),
      ).toSorted(),
    ).toEqual(['job.delay', 'job.otherKind', 'job.payload', 'job.queue']);
  });

  it.each(['a', 'mail.send', 'a.b.c.d.e', 'a.b.c.d.e.f', 'A', '9a', 'a..b', ''])(
    'agrees with the API about the kind "%s"',
    (otherKind) => {
      const isTaken = EnqueueJobSchema.safeParse({ kind: otherKind }).success;
      expect(problemsOf({ choice: OTHER_KIND, otherKind })['job.otherKind'] === undefined).toBe(isTaken);
    },
  );

  it.each(['5s', '100ms', '1d', '5', 's', '-1s', '1.5h'])('agrees with the API about the delay "%s"', (delay) => {
    const isTaken = EnqueueJobSchema.safeParse({ kind: 'a', delay }).success;
    expect(problemsOf({ delay })['job.delay'] === undefined).toBe(isTaken);
  });
});

describe('withKind', () => {
  it('shows the example of the new kind as long as nobody typed an input', () => {
    expect(withKind(newJobDraft, 'command.run').payload).toBe(pretty(KIND_EXAMPLES['command.run']?.payload));
    expect(withKind(newJobDraft, OTHER_KIND).payload).toBe('{}');
    expect(withKind(newJobDraft, 'command.run', '/usr/local/bin/a').payload).toContain('/usr/local/bin/a');
  });

  it('keeps what was typed', () => {
    expect(withKind({ ...newJobDraft, payload: '{"a":1}' }, 'command.run').payload).toBe('{"a":1}');
  });
});
