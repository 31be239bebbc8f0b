import { describe, expect, it } from 'vitest';
import { searchItems } from './palette-search';

const items = [
  { id: '1', group: 'Pages', label: 'Overview' },
  { id: '2', group: 'Pages', label: 'Members' },
  { id: '3', group: 'Members', label: 'r2', words: 'voter e6652a86' },
  { id: '4', group: 'Actions', label: 'Show times in UTC' },
];
const found = (text: string) => searchItems(items, text).map((item) => item.id);

describe('the search of the palette', () => {
  it.each([
    ['', ['1', '2', '3', '4']],
    ['mem', ['2', '3']],
    ['  R2 ', ['3']],
    ['voter e66', ['3']],
    ['utc times', ['4']],
    ['o', ['1', '4', '3']],
    ['nothing', []],
  ])('finds for %j %j', (text, ids) => expect(found(text)).toEqual(ids));

  it('shows what is rare only when it is asked for, and last', () => {
    const some = [
      { id: 'rare', group: '', label: 'Snap', isRare: true },
      { id: 'usual', group: '', label: 'Take a snapshot' },
    ];
    expect(['', 'snap'].map((text) => searchItems(some, text).map(({ id }) => id))).toEqual([
      ['usual'],
      ['usual', 'rare'],
    ]);
  });
});
