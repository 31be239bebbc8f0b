import { failCheck, passCheck, warnCheck } from '@quorate/core/join/check-result';
import { describe, expect, it } from 'vitest';
import { sortChecks, summarizeChecks } from './describe-checks';

const pass = passCheck({ id: 'clock', side: 'cluster', detail: 'fine' });
const warn = warnCheck({ id: 'fsync', side: 'joiner', detail: 'slow', fix: 'a faster disk' });
const fail = failCheck({ id: 'name', side: 'cluster', detail: 'taken', fix: 'another', code: 'JOIN_NAME_TAKEN' });

describe('preflight check helpers', () => {
  it('sorts failures and warnings first', () => {
    expect(sortChecks([pass, warn, fail, pass])).toEqual([fail, warn, pass, pass]);
  });

  it('summarizes the number of checks per verdict', () => {
    expect(summarizeChecks([pass, pass])).toBe('2 passed');
    expect(summarizeChecks([pass, warn, fail])).toBe('1 check failed, 1 warning, 1 passed');
    expect(summarizeChecks([fail, fail, warn, warn])).toBe('2 checks failed, 2 warnings');
    expect(summarizeChecks([])).toBe('no checks were run');
  });
});
