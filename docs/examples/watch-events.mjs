/**
 * Prints cluster events as they occur, one JSON object per line. Requires only Node.js.
 * If a replica fails, the script resumes on the next replica without missing events.
 * Pass a number as the argument to exit after that many messages.
 *
 *   export QUORATE_ENDPOINTS="https://r1.example:8080,https://r2.example:8080" QUORATE_TOKEN=qrt_api_…
 *   node docs/examples/watch-events.mjs
 *
 * If the replicas use certificates from the cluster CA, set NODE_EXTRA_CA_CERTS=/path/to/ca.crt.
 */
import { setTimeout as sleep } from 'node:timers/promises';

const { env, stdout, stderr } = process;
const endpoints = (env.QUORATE_ENDPOINTS ?? 'http://127.0.0.1:8080').split(/[\s,]+/).filter((part) => part !== '');
let messagesLeft = Number(process.argv[2] ?? Number.POSITIVE_INFINITY);
let lastId = '';

for (let attempt = 0; messagesLeft > 0; attempt += 1) {
  const endpoint = endpoints[attempt % endpoints.length];
  try {
    await follow(endpoint);
  } catch (error) {
    stderr.write(`${endpoint}: ${error.message}\n`);
    if (messagesLeft > 0) await sleep(500);
  }
}

async function follow(endpoint) {
  const headers = {
    authorization: `Bearer ${env.QUORATE_TOKEN}`,
    accept: 'text/event-stream',
    ...(lastId === '' ? {} : { 'last-event-id': lastId }),
  };
  const response = await fetch(`${endpoint}/v1/events/watch`, { headers });
  if (!response.ok) {
    // Authentication errors are the same on every replica, so do not retry.
    if (response.status === 401 || response.status === 403) {
      messagesLeft = 0;
      process.exitCode = 77;
    }
    throw new Error(await response.text());
  }
  let text = '';
  for await (const chunk of response.body.pipeThrough(new TextDecoderStream())) {
    text += chunk;
    for (let end = text.indexOf('\n\n'); end >= 0 && messagesLeft > 0; end = text.indexOf('\n\n')) {
      handleMessage(text.slice(0, end));
      text = text.slice(end + 2);
    }
    if (messagesLeft <= 0) return;
  }
  throw new Error('the stream ended');
}

function handleMessage(message) {
  lastId = /^id: ?(.*)$/m.exec(message)?.[1] ?? lastId;
  const data = /^data: ?(.*)$/m.exec(message)?.[1];
  if (data === undefined || /^event: ?(?!message)/m.test(message)) return;
  for (const event of JSON.parse(data).events ?? []) stdout.write(`${JSON.stringify(event)}\n`);
  messagesLeft -= 1;
}
