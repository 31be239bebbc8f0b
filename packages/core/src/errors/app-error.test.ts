import { describe, expect, it } from 'vitest';
import { AppError, errorChain, isAppError, toAppError } from './app-error';
import { type ErrorCode, errorTable, getErrorDefinition, isErrorCode } from './codes';
import { ProblemSchema, toProblem } from './problem';

describe('AppError', () => {
  it('uses the remedy of its code as the default hint', () => {
    expect(new AppError('NO_QUORUM', { message: 'm' }).hint).toBe(getErrorDefinition('NO_QUORUM').remedy);
    expect(new AppError('NO_QUORUM', { message: 'm', hint: 'h' }).hint).toBe('h');
  });

  it('can be matched by code with isAppError', () => {
    const error = new AppError('NO_LEADER', { message: 'm' });
    expect(isAppError(error)).toBe(true);
    expect(isAppError(error, 'NO_LEADER')).toBe(true);
    expect(isAppError(error, 'NO_QUORUM')).toBe(false);
    expect(isAppError(new Error('NO_LEADER'), 'NO_LEADER')).toBe(false);
  });
});

describe('toAppError', () => {
  it('returns an AppError unchanged, and classifies aborts, timeouts, disk errors and bugs', () => {
    const appError = new AppError('CONFLICT', { message: 'm' });
    expect(toAppError(appError)).toBe(appError);
    expect(toAppError(new DOMException('stop', 'AbortError')).code).toBe('CANCELLED');
    expect(toAppError(new DOMException('late', 'TimeoutError')).code).toBe('TIMEOUT');
    expect(toAppError(new TypeError('x is not a function'))).toMatchObject({
      code: 'INTERNAL',
      cause: expect.any(TypeError),
    });
    const full = Object.assign(new Error('ENOSPC: no space left on device, write'), {
      code: 'ENOSPC',
      syscall: 'write',
    });
    expect(toAppError(full)).toMatchObject({ code: 'DISK_FULL', cause: full });
    expect(toAppError(Object.assign(full, { syscall: 'watch' })).code).toBe('INTERNAL');
    expect(toAppError(Object.assign(new Error('EROFS'), { code: 'EROFS', path: '/data/x' }))).toMatchObject({
      code: 'DISK_READ_ONLY',
      message: expect.stringContaining('/data/x'),
    });
    expect(toAppError('text')).toMatchObject({ code: 'INTERNAL', cause: 'text' });
  });
});

describe('errorChain', () => {
  it('lists the messages outermost first, and stops on a cycle', () => {
    const inner = new Error('inner');
    expect(
      errorChain(new Error('outer', { cause: new AppError('TIMEOUT', { message: 'middle', cause: inner }) })),
    ).toEqual(['outer', 'middle', 'inner']);
    const loop = new Error('round');
    loop.cause = loop;
    expect(errorChain(loop)).toHaveLength(8);
  });

  it('does not repeat a cause that the message already states', () => {
    const cause = new Error('the disk is in use', { cause: new Error('EBUSY') });
    const message = 'cannot use device ssd: the disk is in use';
    expect(errorChain(new Error(message, { cause }))).toEqual([message, 'EBUSY']);
  });
});

describe('errorTable', () => {
  it('has a valid HTTP status, exit status and remedy for every code', () => {
    for (const [code, definition] of Object.entries(errorTable)) {
      expect(code).toMatch(/^[A-Z][A-Z_]+$/);
      expect(definition.http).toBeGreaterThanOrEqual(400);
      expect(definition.exit).toBeGreaterThan(0);
      expect(String(definition.remedy), code).toMatch(/[.)]$/);
      expect(isErrorCode(code)).toBe(true);
    }
    expect(isErrorCode('toString')).toBe(false);
  });

  it('converts every code to a problem document that omits the cause', () => {
    for (const code of Object.keys(errorTable) as ErrorCode[]) {
      const problem = toProblem(
        new AppError(code, { message: 'm', cause: new Error('secret detail'), data: { a: 1 } }),
        'r1',
      );
      expect(ProblemSchema.parse(problem)).toEqual(problem);
      expect(problem).toMatchObject({ code, status: errorTable[code].http, requestId: 'r1', data: { a: 1 } });
      expect(JSON.stringify(problem)).not.toContain('secret detail');
    }
  });
});
