// Tests server-sent event streams over REST and tRPC, using a real public listener with fake services.

import { once } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { afterEach, describe, expect, it } from 'vitest';
import { createEventStream } from './rest/event-stream';
import { clusterStatus, fakeServices } from './testing/fake-services';
import { asAdmin, type ServedPublic, servePublic } from './testing/serve-public';

const openServers: ServedPublic[] = [];
const serve = async (...args: Parameters<typeof servePublic>): Promise<ServedPublic> => {
  const served = await servePublic(...args);
  openServers.push(served);
  return served;
};
afterEach(async () => {
  await Promise.all(openServers.splice(0).map((server) => server.close()));
});

/** Collects the text of a stream. `until` reads until the text matches, and `rest` reads to the end of the stream. */
const createReader = (response: Response) => {
  const body = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let text = '';
  return {
    until: async (pattern: RegExp): Promise<string> => {
      while (!pattern.test(text)) {
        const chunk = await body?.read();
        if (chunk === undefined || chunk.done) throw new Error(`the stream ended: ${text}`);
        text += chunk.value;
      }
      return text;
    },
    rest: async (): Promise<string> => {
      for (let chunk = await body?.read(); chunk !== undefined && !chunk.done; chunk = await body?.read())
        text += chunk.value;
      return text;
    },
  };
};

const untilTrue = async (condition: () => boolean): Promise<void> => {
  for (let attempt = 0; !condition(); attempt += 1) {
    if (attempt > 200) throw new Error('timed out waiting for the condition');
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
};

describe('event streams', () => {
  it.each([
    ['REST', '/v1/cluster/watch'],
    ['tRPC', '/trpc/cluster.watch'],
  ])('over %s send the current state and then every change, each with an ID', async (_name, path) => {
    const { url, services } = await serve();
    const stop = new AbortController();
    const stream = createReader(
      await fetch(url + path, { headers: { ...asAdmin, accept: 'text/event-stream' }, signal: stop.signal }),
    );
    await stream.until(/"raftTerm":"4"/);
    await stream.until(/id: 2026-01-02T03:04:05.000Z/);
    services.publish(clusterStatus({ raftTerm: '5', observedAt: '2026-01-02T03:04:06.000Z' }));
    await stream.until(/"raftTerm":"5"/);
    expect(await stream.until(/id: 2026-01-02T03:04:06.000Z/)).toContain('data: ');
    stop.abort();
    await untilTrue(() => services.watchers() === 0);
  });

  it('over tRPC send frequent pings if the client requests them with ?pulse', async () => {
    const { url } = await serve();
    const stop = new AbortController();
    await createReader(await fetch(`${url}/trpc/cluster.watch?pulse`, { headers: asAdmin, signal: stop.signal })).until(
      /(event: ping\ndata: \n\n+){4}/,
    );
    stop.abort();
  });

  it('apply backpressure to the source, and close the source when the client disconnects', async () => {
    let produced = 0;
    let isSourceClosed = false;
    const events = (async function* () {
      try {
        for (; ; produced += 1) yield 'x'.repeat(100_000);
      } finally {
        isSourceClosed = true;
      }
    })();
    const stream = createEventStream(events, { requestId: 'r', signal: new AbortController().signal });
    await once(stream, 'readable');
    await setImmediate();
    expect(produced).toBeLessThanOrEqual(1);
    stream.destroy();
    await untilTrue(() => isSourceClosed);
  });

  it('over REST contain no empty event, either before the first event or while idle', async () => {
    let releaseEvent = (): void => {};
    const eventReleased = new Promise<void>((resolve) => {
      releaseEvent = resolve;
    });
    const events = async function* () {
      await eventReleased;
      yield { term: 4 };
    };
    let text = '';
    for await (const chunk of createEventStream(events(), {
      requestId: 'r',
      signal: new AbortController().signal,
      pingMs: 1,
    })) {
      text += chunk;
      if (text.includes('keepalive')) releaseEvent();
    }
    expect(text).toMatch(/^retry: 1000\n(: keepalive\n)+data: \{"term":4\}\n\n$/);
  });

  it('over REST end with a problem event when the replica stops', async () => {
    const { url, close } = await serve();
    const stream = createReader(await fetch(`${url}/v1/cluster/watch`, { headers: asAdmin }));
    await stream.until(/raftTerm/);
    await close();
    // A stream that remained open until the end of the grace period would be destroyed without this event.
    expect(await stream.rest()).toMatch(/event: problem\ndata: .*"code":"STOPPING"/);
  });

  it('over tRPC end with an error that makes clients reconnect when the replica stops', async () => {
    const { url, close } = await serve();
    const stream = createReader(await fetch(`${url}/trpc/cluster.watch`, { headers: asAdmin }));
    await stream.until(/raftTerm/);
    await close();
    const text = await stream.rest();
    expect(text).toMatch(/event: serialized-error\ndata: .*"code":"STOPPING"/);
    expect(text).not.toContain('event: return');
  });

  it('report an error that occurs mid-stream without revealing its details', async () => {
    const fake = fakeServices();
    const failing = async function* () {
      yield clusterStatus();
      throw new TypeError('a secret detail');
    };
    const { url } = await serve({ fake: { ...fake, cluster: { ...fake.cluster, watch: failing } } });
    const text = await createReader(await fetch(`${url}/v1/cluster/watch`, { headers: asAdmin })).rest();
    expect(text).toMatch(/event: problem\ndata: .*"code":"INTERNAL"/);
    expect(text).not.toContain('secret');
  });
});
