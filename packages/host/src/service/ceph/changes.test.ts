// Tests the checks that keep a change from stopping or destroying what Ceph still needs, with scripted responses.
import { afterEach, describe, expect, it, vi } from 'vitest';
import { applyChange, isSafeToStop } from './changes';
import * as commands from './commands';
import type { CephRuntime } from './local';
import * as state from './state';

type Maps = Awaited<ReturnType<typeof state.readMaps>>;

const RUNTIME = {} as CephRuntime;
const EAGAIN = -11;
const EBUSY = -16;
const OSD = { id: 1, uuid: 'a', host: 'n1', isUp: true, hasStarted: true, isRemoving: true } as Maps['osds'][number];

/** Makes every command succeed unless `codes` lists it. Returns the list of the commands that Ceph receives. */
const scriptCeph = (maps: Partial<Maps>, codes: Readonly<Record<string, number>> = {}): string[] => {
  const received: string[] = [];
  const respond = ({ prefix }: commands.Command) => {
    received.push(prefix);
    return { code: codes[prefix] ?? 0, output: Buffer.alloc(0), message: '' };
  };
  vi.spyOn(state, 'readMaps').mockResolvedValue({
    monitors: [],
    osds: [],
    bypass: null,
    placementGroups: null,
    ...maps,
  });
  vi.spyOn(commands, 'sendCommands').mockImplementation(async (_, requests) => requests.map(respond));
  vi.spyOn(commands, 'runCommands').mockImplementation(async (_, ...requests) =>
    requests.map((request) => respond(request).output),
  );
  return received;
};
afterEach(() => void vi.restoreAllMocks());

describe.each([
  [0, true],
  [EAGAIN, false],
  [EBUSY, false],
])("if Ceph's manager responds with %i", (code, isSafe) => {
  it(`${isSafe ? 'lets' : 'does not let'} a host stop`, async () => {
    scriptCeph({ osds: [OSD] }, { 'osd ok-to-stop': code });
    expect(await isSafeToStop(RUNTIME, 'n1')).toBe(isSafe);
  });

  it(`${isSafe ? 'stops and destroys' : 'neither stops nor destroys'} an OSD`, async () => {
    const received = scriptCeph({ osds: [OSD] }, { 'osd safe-to-destroy': code });
    await applyChange(RUNTIME, { kind: 'finishRemoval', uuid: OSD.uuid });
    expect([received.includes('osd down'), received.includes('osd destroy')]).toEqual([isSafe, isSafe]);
  });
});

it.each([
  [['n1', 'n2', 'n3'], true],
  [['n2', 'n3'], true],
  [['n1', 'n2'], false],
])('removes the monitor n1 only if a majority of the others is in the quorum %j', async (quorum, isRemoved) => {
  const monitors = ['n1', 'n2', 'n3'].map((name) => ({ name, address: '', isInQuorum: quorum.includes(name) }));
  const received = scriptCeph({ monitors });
  expect(await applyChange(RUNTIME, { kind: 'removeMonitor', name: 'n1' })).toBe(isRemoved);
  expect(received.includes('mon rm')).toBe(isRemoved);
});
