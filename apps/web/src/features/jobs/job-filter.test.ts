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

  it.each(['phase=lost', 'queue=-x', 'queue=VMS', 'kind=.', 'kind=a%22b', 'phase=', ''])(
    'ignores a value that the server would reject: %s',
    (search) => {
      expect(read(search)).toEqual({});
      expect(hasJobFilter(read(search))).toBe(false);
    },
  );

  it('accepts the names of other job queues', () => {
    expect(read('queue=team%2FEmails&kind=send%20mail')).toEqual({ queue: 'team/Emails', kind: 'send mail' });
  });

  it('reports that a filter is set', () => {
    expect(hasJobFilter(read('kind=a'))).toBe(true);
  });
});
