import { AppError } from '@quorate/core/errors/app-error';
import { ProblemSchema, toProblem } from '@quorate/core/errors/problem';
import { describe, expect, it } from 'vitest';
import { readJson, readRefusal, readReplicas, readResult, readShape } from './read-answer';

const problem = toProblem(new AppError('NO_QUORUM', { message: 'no', data: { voters: 3 } }), 'req-1');
const nonsense = [
  null,
  undefined,
  7,
  'x',
  [],
  [problem],
  {},
  { error: null },
  { result: 'x' },
  { data: { problem: null } },
];

describe('answers on the wire', () => {
  it('reads a result, also an empty one', () => {
    expect(readResult({ result: { data: { a: 1 } } })).toEqual({ data: { a: 1 } });
    expect(readResult({ result: {} })).toEqual({ data: undefined });
  });

  it('reads a refusal of tRPC, of REST and in a stream as the schema does', () => {
    expect(ProblemSchema.parse(problem)).toEqual(problem);
    expect(readRefusal({ error: { message: 'x', code: -32000, data: { problem } } })).toEqual(problem);
    expect(readRefusal(problem)).toEqual(problem);
    expect(readShape({ data: { problem } })).toEqual(problem);
  });

  it.each(Object.keys(problem).filter((key) => key !== 'data'))('takes a problem without %s for none', (key) => {
    expect(readRefusal({ ...problem, [key]: undefined })).toBeNull();
  });

  it.each(nonsense)('makes nothing of %j', (body) => {
    expect(readResult(body)).toBeNull();
    expect(readRefusal(body)).toBeNull();
    expect(readShape(body)).toBeNull();
    expect(readReplicas(body)).toBeNull();
  });

  it('finds the replicas in a status and in a session answer', () => {
    const known = {
      self: 'r1',
      replicas: [
        { name: 'r1', publicUrl: 'http://r1' },
        { name: 'r2', publicUrl: null },
      ],
    };
    const [r1, r2] = known.replicas;
    expect(readReplicas({ servedBy: { name: 'r1' }, members: [r1, r2, { name: '', publicUrl: null }] })).toEqual(known);
    expect(
      readReplicas({
        replicas: [
          { ...r1, isSelf: true },
          { ...r2, isSelf: false },
        ],
      }),
    ).toEqual(known);
    expect(readReplicas({ replicas: [{ ...r1, isSelf: false }] })).toBeNull();
  });

  it('takes a text that is no JSON for nothing', () => {
    expect(readJson('{"a":1}')).toEqual({ a: 1 });
    expect(readJson('<html>')).toBeUndefined();
  });
});
