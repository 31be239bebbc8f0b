import { describe, expect, it } from 'vitest';
import { browseHref, readBrowseParams, toQueryChanges } from './browse-params';

const NAME = 'quorate-20260606T031500Z.db';
const OTHER = 'quorate-20260607T031500Z.db';
const read = (text: string) => readBrowseParams(new URLSearchParams(text));

describe('URL parameters of the backup browser', () => {
  it('requires a valid backup name and defaults to the records view', () => {
    expect(read(`browse=${NAME}`)).toEqual({
      snapshot: NAME,
      view: 'records',
      prefix: '',
      text: '',
      against: 'live',
      change: null,
      includeInternal: false,
      record: null,
    });
    expect(read('browse=elsewhere')).toBeNull();
    expect(read('')).toBeNull();
  });

  it('round-trips through a URL, including special characters in paths', () => {
    const params = {
      snapshot: NAME,
      view: 'compare',
      prefix: 'access/',
      text: 'a b',
      against: OTHER,
      change: 'removed',
      includeInternal: true,
      record: 'other:/registry/pods?x=1&y#z',
    } as const;
    expect(readBrowseParams(new URL(browseHref(params), 'http://r1').searchParams)).toEqual(params);
  });

  it('ignores invalid values', () => {
    expect(read(`browse=${NAME}&view=tree&against=yesterday&change=moved&record=`)).toMatchObject({
      view: 'records',
      against: 'live',
      change: null,
      record: null,
    });
  });

  it('omits default values from the URL', () => {
    expect(browseHref({ snapshot: NAME })).toBe(`/backups?browse=${NAME}`);
    expect(
      browseHref({
        snapshot: NAME,
        view: 'records',
        against: 'live',
        prefix: '',
        change: null,
        includeInternal: false,
        record: null,
      }),
    ).toBe(`/backups?browse=${NAME}`);
  });

  it('changes only the given parameters', () => {
    expect(toQueryChanges({ prefix: 'jobs/' })).toEqual({ prefix: 'jobs/' });
    expect(toQueryChanges({ prefix: '', change: null })).toEqual({ prefix: null, change: null });
  });
});
