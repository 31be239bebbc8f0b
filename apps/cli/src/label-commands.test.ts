/** Tests the label commands and selectors against an API with fake resources. */
import { OPERATOR_TOKEN } from '@quorate/daemon/api/testing/fake-access';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { fakeImages } from '@quorate/daemon/api/testing/fake-storage';
import { fakeVms } from '@quorate/daemon/api/testing/fake-vms';
import { servePublic } from '@quorate/daemon/api/testing/serve-public';
import { describe, expect, it, onTestFinished } from 'vitest';
import { runCommand } from './testing/run-command';

const connect = async (overrides: Parameters<typeof fakeServices>[0] = {}) => {
  const { url, close } = await servePublic({ fake: fakeServices(overrides) });
  onTestFinished(close);
  return (line: string) =>
    runCommand([...line.split(' '), '--endpoint', url], { env: { QUORATE_TOKEN: OPERATOR_TOKEN } });
};

describe('labels', () => {
  it('are set and removed, and appear in the resource form', async () => {
    const quorate = await connect({ vms: fakeVms(true) });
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
    ['pool list -l a=b=c', 'must be a label selector'],
    ['pool label shared tier=ssd', 'requires the admin role'],
  ])('"%s" is rejected', async (line, message) => {
    const { status, err } = await (await connect())(line);
    expect(status).not.toBe(0);
    expect(err).toContain(message);
  });

  it('filter a list and appear in the details', async () => {
    const quorate = await connect({ images: fakeImages(true) });
    await quorate('image label installer os=debian');
    expect(JSON.parse((await quorate('image list -l os=debian --json')).out).items).toMatchObject([
      { metadata: { name: 'installer' } },
    ]);
    expect((await quorate('image show installer')).out).toMatch(/^Labels +os=debian$/m);
  });
});
