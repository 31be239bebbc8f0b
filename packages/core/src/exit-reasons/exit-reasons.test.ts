import { describe, expect, it } from 'vitest';
import { type ErrorCode, errorTable } from '../errors/codes';
import { classifyFailure, DATA_MISSING, exitReasons } from './exit-reasons';

const codes = Object.keys(errorTable) as ErrorCode[];
const classify = (code: ErrorCode, overrides: Partial<Parameters<typeof classifyFailure>[0]> = {}) =>
  classifyFailure({ code, reason: undefined, hasServed: true, isFirstRun: true, ...overrides });
const codesThatExit = (overrides: Partial<Parameters<typeof classifyFailure>[0]>) =>
  codes.filter((code) => exitReasons[classify(code, overrides)].ends === 'process');

describe('classifyFailure', () => {
  it('exits on a previously running host only for four startup errors and internal errors', () => {
    expect(codesThatExit({}).toSorted()).toEqual([
      'CONFIG_INVALID',
      'DATA_DIR_LOCKED',
      'IDENTITY_MISMATCH',
      'INTERNAL',
      'UPGRADE_UNSUPPORTED',
    ]);
  });

  it('exits after an in-process restart only for internal errors', () => {
    expect(codesThatExit({ isFirstRun: false })).toEqual(['INTERNAL']);
    expect(codesThatExit({ isFirstRun: false, hasServed: false })).toEqual(['INTERNAL']);
  });

  it('exits during initial setup with a status that systemd does not retry', () => {
    const setupCodes = codesThatExit({ hasServed: false }).filter((code) => code !== 'INTERNAL');
    expect(setupCodes).toEqual(
      expect.arrayContaining(['ETCD_NOT_FOUND', 'CA_MISSING', 'JOIN_TOKEN_INVALID', 'LISTEN_FAILED']),
    );
    for (const code of setupCodes.filter(
      (candidate) => candidate !== 'SNAPSHOT_CORRUPT' && candidate !== 'PARTIAL_JOIN',
    ))
      expect([73, 77, 78], code).toContain(errorTable[code].exit);
  });

  it.each([
    'JOIN_CLOCK_SKEW',
    'JOIN_NAME_TAKEN',
    'JOIN_PEER_URL_TAKEN',
    'JOIN_UNREACHABLE',
    'TIMEOUT',
    'NO_QUORUM',
    'DISK_FULL',
  ] as const)('retries after %s, even at the first start of a host', (code) => {
    expect(classify(code, { hasServed: false })).toBe('waiting');
    expect([73, 77, 78]).not.toContain(errorTable[code].exit);
  });

  it('distinguishes missing data from corrupt data', () => {
    expect(classify('DATA_DIR_CORRUPT', { reason: DATA_MISSING })).toBe('data-missing');
    expect(classify('DATA_DIR_CORRUPT')).toBe('data-corrupt');
  });
});
