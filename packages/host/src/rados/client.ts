/**
 * A long-lived connection to one Ceph cluster: a Python child process that exchanges lines of JSON. The agent has one for
 * each RBD pool, and the host service has one for its commands.
 */

import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { execLines } from '@quorate/kit/exec-lines';
import * as z from 'zod';
import { PYTHON, RADOS_SCRIPT } from './script';

/** `name` is that of an object or an image. Versions are decimal strings. */
export type RadosRequest =
  | { readonly op: 'command'; readonly command: { readonly prefix: string; readonly detail?: string } }
  | { readonly op: 'list_images' }
  | { readonly op: 'test_login' }
  | { readonly op: 'blocklist'; readonly address: string; readonly seconds: number }
  | { readonly op: 'read' | 'remove'; readonly name: string }
  | { readonly op: 'write'; readonly name: string; readonly version: string; readonly text: string }
  | { readonly op: 'list_keys' | 'add_key' | 'remove_key'; readonly name: string; readonly key: string }
  | { readonly op: 'list_watchers'; readonly name: string }
  | { readonly op: 'break_lock'; readonly name: string; readonly address: string };
/** Returns `code`, `output` in Base64 and `message`, also if Ceph rejects the command. It needs no pool. */
export type RawCommandRequest = { readonly op: 'raw_command'; readonly command: object; readonly toManager: boolean };
/** `path` is a Ceph pool, optionally with a namespace. */
type Request = (RadosRequest & { readonly path: string }) | RawCommandRequest;

/** `error` is the message of Ceph or Python. It can contain the key. */
const ResponseSchema = z.object({ id: z.number(), result: z.unknown().optional(), error: z.string().optional() });
type Response = Omit<z.infer<typeof ResponseSchema>, 'id'>;

/** How long a Ceph client tries to reach a monitor. Ceph's default is five minutes. */
export const CONNECT_TIMEOUT_SECONDS = 8;
/** The `error` of a request that has timed out. */
export const NO_RESPONSE = 'Ceph did not respond in time';

/**
 * Each request has its own thread. The reply to a blocklist command is no barrier, so the script waits for the new OSD
 * map. Its later requests carry that map's epoch, which an OSD fetches before it serves them. An image that is opened
 * for reading gets no watcher. Ceph rejects a weight without a decimal point, which JavaScript omits from a whole number.
 *
 * A monitor whose disk hangs still authenticates clients, and then leaves them waiting. If the first attempt to connect
 * is slow, the script therefore also tries each monitor separately. After a long outage, TCP's backoff would keep a
 * connection silent for up to two more minutes, so the idle timeout replaces it. The pings keep a working connection to a
 * monitor below that timeout.
 */
const SCRIPT = `${RADOS_SCRIPT}
import base64, contextlib, queue, rbd
def raw_command(_, command, toManager):
    if 'weight' in command: command['weight'] = float(command['weight'])
    send = cluster.mgr_command if toManager else cluster.mon_command
    code, output, message = send(json.dumps({'format': 'json', **command}), b'')
    return {'code': code, 'output': base64.b64encode(output).decode(), 'message': message}
def command(pool, command):
    code, output, message = cluster.mon_command(json.dumps({'format': 'json', **command}), b'')
    if code: raise OSError(-code, f'{os.strerror(-code)}: {message}')
    return json.loads(output.strip() or 'null')
def blocklist(pool, address, seconds):
    command(pool, {'prefix': 'osd blocklist', 'blocklistop': 'add', 'addr': address, 'expire': float(seconds)})
    if cluster.wait_for_latest_osdmap(): raise TimeoutError('timed out')
def read(pool, name):
    version, text = read_object(pool, name)
    return {'version': str(version), 'text': text}
def write(pool, name, version, text): return write_object(pool, name, int(version), text)
def remove(pool, name): operate(pool, name, lambda op: op.remove())
def add_key(pool, name, key): operate(pool, name, lambda op: pool.set_omap(op, (key,), (b'1',)))
def remove_key(pool, name, key): operate(pool, name, lambda op: pool.remove_omap_keys(op, (key,)))
def list_keys(pool, name, key):
    keys = []
    while True:
        with rados.ReadOpCtx() as op:
            entries, _ = pool.get_omap_vals(op, keys[-1] if keys else '', key, 1000)
            try: pool.operate_read_op(op, name)
            except rados.ObjectNotFound: return keys
            page = [found for found, _ in entries]
        if not page: return keys
        keys += page
def list_images(pool): return rbd.RBD().list(pool)
def test_login(pool):
    try:
        connection = connect_to_any(client_mount_timeout='4', rados_osd_op_timeout='2')
        try:
            with connection.open_ioctx(pool.name) as other:
                namespace = pool.get_namespace()
                if namespace and not rbd.RBD().namespace_exists(other, namespace): return False
                other.set_namespace(namespace)
                return list_images(other) is not None
        finally: connection.shutdown()
    except Exception: return False
def list_watchers(pool, name):
    try:
        with rbd.Image(pool, name, read_only=True) as image: return [each['addr'] for each in image.watchers_list()]
    except rbd.ImageNotFound: return []
def break_lock(pool, name, address):
    try:
        with rbd.Image(pool, name, read_only=True) as image:
            for client, cookie, owner in (image.list_lockers() or {}).get('lockers', []):
                if owner == address: image.break_lock(client, cookie)
    except rbd.ImageNotFound: pass
def serve(id, op, path=None, **arguments):
    try:
        with open_pool(cluster, path) if path else contextlib.nullcontext() as pool:
            response = {'result': globals()[op](pool, **arguments)}
    except Exception as error: response = {'error': str(error)}
    with printing: print(json.dumps({'id': id, **response}), flush=True)
def start(target, **arguments): threading.Thread(target=target, kwargs=arguments, daemon=True).start()
def connect_to_any(**settings):
    outcomes = queue.Queue()
    first = threading.Lock()
    def attempt(**override):
        try: outcome = connect(sys.argv[2], **{**SETTINGS, **settings, **override})
        except Exception as error:
            if override: return
            outcome = error
        if first.acquire(False): outcomes.put(outcome)
        elif not isinstance(outcome, Exception): outcome.shutdown()
    start(attempt)
    try: outcome = outcomes.get(timeout=2)
    except queue.Empty:
        with open(sys.argv[2]) as file: monitors = re.search('mon_host = (.*)', file.read())[1].split(',')
        for monitor in monitors if len(monitors) > 1 else []: start(attempt, mon_host_override=monitor)
        outcome = outcomes.get()
    if isinstance(outcome, Exception): raise outcome
    return outcome
SETTINGS = dict(client_mount_timeout='${CONNECT_TIMEOUT_SECONDS}', ms_connection_idle_timeout='10', mon_client_ping_interval='1',
    rbd_blocklist_on_break_lock='false', rbd_cache='false')
try: cluster = connect_to_any()
except Exception as error:
    print(error, file=sys.stderr, flush=True)
    os._exit(1)
printing = threading.Lock()
for line in sys.stdin: start(serve, **json.loads(line))
os._exit(0)
`;

const startProcess = (conf: string, closing: AbortSignal) => {
  const pending = new Map<number, (response: Response) => void>();
  let nextId = 0;
  let isRetired = false;
  let hasResponded = false;
  const stopIfUnused = (): void => void (isRetired && pending.size === 0 && child.kill());
  const retire = (): void => {
    isRetired = true;
    stopIfUnused();
  };
  closing.addEventListener('abort', retire, { once: true });
  const child = execLines(PYTHON, ['-I', '-c', SCRIPT, 'quorate-rados', conf], {
    env: {},
    onLine: (line) => {
      const response = ResponseSchema.parse(JSON.parse(line));
      hasResponded = true;
      pending.get(response.id)?.(response);
    },
    onExit: (stderr) => {
      isRetired = true;
      closing.removeEventListener('abort', retire);
      for (const respond of pending.values()) respond({ error: stderr ?? "No module named 'rados'" });
    },
  });
  return {
    isRetired: () => isRetired,
    isConnected: () => hasResponded && !isRetired,
    /** Stops the process as soon as no request waits for it. */
    retire,
    send: (request: Request, signal: AbortSignal): Promise<Response> => {
      const id = nextId++;
      const responded = new Promise<Response>((resolve) => pending.set(id, resolve));
      child.writeLine(JSON.stringify({ id, ...request }));
      return raceAbort(responded, signal).finally(() => {
        pending.delete(id);
        stopIfUnused();
      });
    },
  };
};

/**
 * Creates a client that connects with its first request. After any failure, the next request gets a new connection,
 * because the old one may be stuck in TCP's backoff or have outdated permissions.
 *
 * @param conf - The path of the configuration file.
 * @param signal - Closes the client permanently.
 */
export const createRadosClient = (conf: string, signal: AbortSignal) => {
  let current: ReturnType<typeof startProcess> | undefined;
  return {
    /** Returns false if the next request may have to wait for a new connection. */
    isConnected: (): boolean => current?.isConnected() === true,
    /** Closes the connection after the requests that are in progress. */
    disconnect: (): void => current?.retire(),
    /** A change that has failed or timed out can still take effect later. Throws only the reason of `signal`. */
    send: async (request: Request, timeoutMs: number): Promise<Response> => {
      signal.throwIfAborted();
      if (current === undefined || current.isRetired()) current = startProcess(conf, signal);
      const { send, retire } = current;
      const response = await send(request, withTimeout(signal, timeoutMs)).catch((): Response => {
        signal.throwIfAborted();
        return { error: NO_RESPONSE };
      });
      if (response.error !== undefined) retire();
      return response;
    },
  };
};
export type RadosClient = ReturnType<typeof createRadosClient>;
