import { describe, expect, it } from 'vitest';
import { searchItems, splitVmAction } from './palette-search';

const items = [
  { id: '1', group: 'Pages', label: 'Overview' },
  { id: '2', group: 'Pages', label: 'Members' },
  { id: '3', group: 'Members', label: 'r2', keywords: 'voter e6652a86' },
  { id: '4', group: 'Actions', label: 'Show times in UTC' },
];
const searchIds = (text: string) => searchItems(items, text).map((item) => item.id);

describe('searchItems', () => {
  it.each([
    ['', ['1', '2', '3', '4']],
    ['mem', ['2', '3']],
    ['  R2 ', ['3']],
    ['voter e66', ['3']],
    ['utc times', ['4']],
    ['o', ['1', '4', '3']],
    ['nothing', []],
  ])('for the query %j returns %j', (text, ids) => expect(searchIds(text)).toEqual(ids));

  it('lists search-only items last, and only for a nonempty query', () => {
    const mixedItems = [
      { id: 'rare', group: '', label: 'Snap', isSearchOnly: true },
      { id: 'usual', group: '', label: 'Take a snapshot' },
    ];
    expect(['', 'snap'].map((text) => searchItems(mixedItems, text).map(({ id }) => id))).toEqual([
      ['usual'],
      ['usual', 'rare'],
    ]);
  });
});

it.each([
  ['wiki cons', 'wiki', ['Console']],
  ['reboot wiki', 'wiki', ['Reboot…']],
  ['wiki s', 'wiki', ['Shut down…', 'Snapshots']],
  ['console', 'console', []],
  ['mail server', 'mail server', []],
])('splits "%s" into a VM and its actions', (text, search, labels) => {
  const result = splitVmAction(text);
  expect([result.search, result.actions.map(({ label }) => label)]).toEqual([search, labels]);
});
