import { describe, expect, it } from 'vitest';
import { isFiltered, readJobFilter } from './job-filter';

const read = (search: string) => readJobFilter(new URLSearchParams(search));

describe('readJobFilter', () => {
  it('reads what the address says', () => {
    expect(read('phase=failed&queue=mail&kind=http.request&id=x')).toEqual({
      phase: 'failed',
      queue: 'mail',
      kind: 'http.request',
    });
  });

  it.each(['phase=lost', 'queue=-x', 'queue=UPPER', 'kind=.', 'kind=Http', 'phase=', ''])(
    'leaves out what the server would refuse: %s',
    (search) => {
      expect(read(search)).toEqual({});
      expect(isFiltered(read(search))).toBe(false);
    },
  );

  it('knows that something is filtered', () => {
    expect(isFiltered(read('kind=a'))).toBe(true);
  });
});
