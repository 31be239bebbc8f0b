/** Tests the label commands and selectors as an operator. */
import { beforeAll, describe, expect, it } from 'vitest';
import { useSimulatedReplica } from './testing/simulated-replica';

const replica = useSimulatedReplica({ runsVms: true });
let token = '';
beforeAll(async () => {
  token = (await replica.runForJson('token create labels --role operator')).plaintext;
  await replica.runForJson('vm create web1 --memory 64MiB --network none');
});
const quorate = (line: string) => replica.runRemote(line, { env: { QUORATE_TOKEN: token } });

describe('labels', () => {
  it('are set and removed, and appear in the resource form', async () => {
    expect((await quorate('vm label web1 env=prod app=web')).out).toBe('Updated VM web1. Labels: app=web,env=prod\n');
    await quorate('vm label web1 env- --description Shop');
    const { kind, metadata } = JSON.parse((await quorate('vm show web1 -o json')).out);
    expect([kind, metadata.labels, metadata.description]).toEqual(['VM', { app: 'web' }, 'Shop']);
    expect((await quorate('vm list -l app=web -o wide')).out).toMatch(/^web1 .*app=web/m);
    expect((await quorate('vm list -l env')).out).toMatch(/^No results match the selector/);
  });

  it.each([
    ['vm label web1', 'no change was specified'],
    ['vm label web1 app', 'KEY=VALUE'],
    ['vm label web1 app=web-', 'must be a label value'],
    ['vm create web9 --label _app=web', 'must be a label key'],
    ['storage list -l a=b=c', 'must be a label selector'],
    ['storage set shared --label tier=ssd', 'requires the admin role'],
  ])('"%s" is rejected', async (line, message) => {
    const { status, err } = await quorate(line);
    expect(status).not.toBe(0);
    expect(err).toContain(message);
  });
});
