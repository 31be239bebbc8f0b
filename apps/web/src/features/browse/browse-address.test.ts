import { describe, expect, it } from 'vitest';
import { browseChanges, browseHref, readBrowseAddress } from './browse-address';

const NAME = 'quorate-20260606T031500Z.db';
const OTHER = 'quorate-20260607T031500Z.db';
const read = (text: string) => readBrowseAddress(new URLSearchParams(text));

describe('the address of a view into a snapshot', () => {
  it('names a snapshot, and begins with its records', () => {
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

  it('comes back from its own text, whatever a path holds', () => {
    const at = {
      snapshot: NAME,
      view: 'compare',
      prefix: 'access/',
      text: 'a b',
      against: OTHER,
      change: 'removed',
      includeInternal: true,
      record: 'other:/registry/pods?x=1&y#z',
    } as const;
    expect(readBrowseAddress(new URL(browseHref(at), 'http://r1').searchParams)).toEqual(at);
  });

  it('leaves out what makes no sense', () => {
    expect(read(`browse=${NAME}&view=tree&against=yesterday&change=moved&record=`)).toMatchObject({
      view: 'records',
      against: 'live',
      change: null,
      record: null,
    });
  });

  it('is short where nothing is unusual', () => {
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

  it('changes only what is named', () => {
    expect(browseChanges({ prefix: 'jobs/' })).toEqual({ prefix: 'jobs/' });
    expect(browseChanges({ prefix: '', change: null })).toEqual({ prefix: null, change: null });
  });
});
