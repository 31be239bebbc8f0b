import { AppError } from '@quorate/core/errors/app-error';
import { ProblemSchema, toProblem } from '@quorate/core/errors/problem';
import { describe, expect, it } from 'vitest';
import { readErrorBody, readErrorShape, readReplicas, readResult } from './parse-response';

const problem = toProblem(new AppError('NO_QUORUM', { message: 'no', data: { voters: 3 } }), 'req-1');
const invalidBodies = [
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

describe('response parsing', () => {
  it('reads a result, including an empty one', () => {
    expect(readResult({ result: { data: { a: 1 } } })).toEqual({ data: { a: 1 } });
    expect(readResult({ result: {} })).toEqual({ data: undefined });
  });

  it('reads a problem document from a tRPC error, a REST error and a stream error', () => {
    expect(ProblemSchema.parse(problem)).toEqual(problem);
    expect(readErrorBody({ error: { message: 'x', code: -32000, data: { problem } } })).toEqual(problem);
    expect(readErrorBody(problem)).toEqual(problem);
    expect(readErrorShape({ data: { problem } })).toEqual(problem);
  });

  it.each(Object.keys(problem).filter((key) => key !== 'data'))('rejects a problem document without %s', (key) => {
    expect(readErrorBody({ ...problem, [key]: undefined })).toBeNull();
  });

  it.each(invalidBodies)('returns null for %j', (body) => {
    expect(readResult(body)).toBeNull();
    expect(readErrorBody(body)).toBeNull();
    expect(readErrorShape(body)).toBeNull();
    expect(readReplicas(body)).toBeNull();
  });

  it('finds the replicas in a cluster status and in a session response', () => {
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
});
