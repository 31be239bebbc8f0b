import { describe, expect, it } from 'vitest';
import { hasJobFilter, readJobFilter } from './job-filter';

const read = (search: string) => readJobFilter(new URLSearchParams(search));

describe('readJobFilter', () => {
  it('reads the filter from the query string', () => {
    expect(read('phase=failed&queue=mail&kind=http.request&id=x')).toEqual({
      phase: 'failed',
      queue: 'mail',
      kind: 'http.request',
    });
  });

  it.each(['phase=lost', 'queue=-x', 'queue=UPPER', 'kind=.', 'kind=Http', 'phase=', ''])(
    'ignores a value that the server would reject: %s',
    (search) => {
      expect(read(search)).toEqual({});
      expect(hasJobFilter(read(search))).toBe(false);
    },
  );

  it('reports that a filter is set', () => {
    expect(hasJobFilter(read('kind=a'))).toBe(true);
  });
});
