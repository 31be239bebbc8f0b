import { failCheck, passCheck, warnCheck } from '@quorate/core/join/check-result';
import { describe, expect, it } from 'vitest';
import { countChecks, sortChecks } from './check-words';

const pass = passCheck({ id: 'clock', side: 'cluster', detail: 'fine' });
const warn = warnCheck({ id: 'fsync', side: 'joiner', detail: 'slow', fix: 'a faster disk' });
const fail = failCheck({ id: 'name', side: 'cluster', detail: 'taken', fix: 'another', code: 'JOIN_NAME_TAKEN' });

describe('the checks of a join', () => {
  it('show what needs attention first', () => {
    expect(sortChecks([pass, warn, fail, pass])).toEqual([fail, warn, pass, pass]);
  });

  it('are counted in words', () => {
    expect(countChecks([pass, pass])).toBe('2 passed');
    expect(countChecks([pass, warn, fail])).toBe('1 check failed, 1 warning, 1 passed');
    expect(countChecks([fail, fail, warn, warn])).toBe('2 checks failed, 2 warnings');
    expect(countChecks([])).toBe('no checks were run');
  });
});
