import { REPLAY_MS, splitIntoMessages, stripTerminalResponses } from '@quorate/client/console-socket';
import { FitAddon } from '@xterm/addon-fit';
import { Terminal } from '@xterm/xterm';
import { useEffect, useRef } from 'react';
import { type ConsoleProps, useConsole } from './use-console';

/**
 * If a guest prints faster than the terminal renders, output is dropped while more than this many bytes are pending.
 */
const MAX_PENDING_BYTES = 4 * 2 ** 20;
/** A narrower size is assumed to be temporary and is ignored, because resizing would break up the lines. */
const MIN_COLUMNS = 20;
/** The extra line height prevents the underscore of DejaVu Sans Mono from being clipped. */
const FONT_OPTIONS = { fontSize: 14, lineHeight: 1.15 };
const THEME = { background: '#000000', foreground: '#e4e7eb', cursor: '#e4e7eb' };

type SerialProps = ConsoleProps & {
  readonly isScreenReaderMode: boolean;
  /** Called when a connection receives its first output from the guest. */
  readonly onOutput: () => void;
};

/** Shows a VM's serial port in an xterm.js terminal. */
export const SerialConsole = ({ isScreenReaderMode, onOutput, ...props }: SerialProps) => {
  const container = useRef<HTMLDivElement>(null);
  const terminal = useRef<Terminal | null>(null);
  useEffect(() => {
    if (!container.current) return;
    const { documentProxy, withPatchedDocument, removeStyles } = createCspWorkaround();
    const xterm = new Terminal({
      documentOverride: documentProxy,
      // xterm.js measures the characters once, so it must not use a web font that is still loading.
      fontFamily: 'ui-monospace, Menlo, Consolas, monospace',
      ...FONT_OPTIONS,
      scrollback: 5_000,
      reflowCursorLine: true,
      theme: THEME,
    });
    const fit = new FitAddon();
    xterm.loadAddon(fit);
    const parent = container.current;
    withPatchedDocument(() => xterm.open(parent));
    fit.fit();
    const observer = new ResizeObserver(() => (fit.proposeDimensions()?.cols ?? 0) >= MIN_COLUMNS && fit.fit());
    observer.observe(container.current);
    terminal.current = xterm;
    return () => {
      terminal.current = null;
      observer.disconnect();
      xterm.dispose();
      removeStyles();
    };
  }, []);
  useEffect(() => {
    if (terminal.current) terminal.current.options.screenReaderMode = isScreenReaderMode;
  }, [isScreenReaderMode]);
  useConsole(props, 'serial', (socket) =>
    terminal.current ? connect(terminal.current, socket, onOutput) : () => undefined,
  );
  return <div ref={container} className="size-full" />;
};

/** Pipes data between the terminal and the socket. Returns a function that disconnects them. */
const connect = (terminal: Terminal, socket: WebSocket, onOutput: () => void): (() => void) => {
  let firstOutputMs = 0;
  let pendingBytes = 0;
  socket.onmessage = ({ data }: MessageEvent<ArrayBuffer>) => {
    if (firstOutputMs === 0) {
      firstOutputMs = performance.now();
      // A new connection starts by replaying the end of the console log, which may already be on the screen.
      terminal.reset();
      onOutput();
    }
    if (pendingBytes > MAX_PENDING_BYTES) return;
    pendingBytes += data.byteLength;
    terminal.write(new Uint8Array(data), () => {
      pendingBytes -= data.byteLength;
    });
  };
  const send = (bytes: Uint8Array): void => {
    if (socket.readyState === WebSocket.OPEN) for (const message of splitIntoMessages(bytes)) socket.send(message);
  };
  const listeners = [
    terminal.onData((keys) =>
      send(
        new TextEncoder().encode(performance.now() - firstOutputMs < REPLAY_MS ? stripTerminalResponses(keys) : keys),
      ),
    ),
    terminal.onBinary((keys) => send(Uint8Array.from(keys, (letter) => letter.charCodeAt(0)))),
  ];
  return () => {
    socket.onmessage = null;
    for (const listener of listeners) listener.dispose();
  };
};

/**
 * Makes xterm.js work under the dashboard's Content Security Policy, which forbids style elements and style attributes.
 * xterm.js creates both, so the returned proxy of `document` applies the styles through the CSSOM instead.
 */
const createCspWorkaround = () => {
  const sheets: CSSStyleSheet[] = [];
  const createElement = (tag: string): HTMLElement => {
    const element = Document.prototype.createElement.call(document, tag === 'style' ? 'template' : tag);
    if (tag === 'span') element.setAttribute = setAttribute;
    if (tag !== 'style') return element;
    const sheet = new CSSStyleSheet();
    sheets.push(sheet);
    document.adoptedStyleSheets = [...document.adoptedStyleSheets, sheet];
    return Object.defineProperty(element, 'textContent', { set: (rules: string) => sheet.replaceSync(rules) });
  };
  const get = (target: Document, property: string | symbol): unknown => {
    const value: unknown = property === 'createElement' ? createElement : Reflect.get(target, property);
    return typeof value === 'function' ? value.bind(target) : value;
  };
  return {
    documentProxy: new Proxy(document, { get }),
    /**
     * Runs `open` with the real document patched too. In xterm.js 6.0, the scroll bar ignores `documentOverride` while
     * the terminal is being opened.
     */
    withPatchedDocument: (open: () => void): void => {
      Object.assign(document, { createElement });
      try {
        open();
      } finally {
        Reflect.deleteProperty(document, 'createElement');
      }
    },
    removeStyles: () => {
      document.adoptedStyleSheets = document.adoptedStyleSheets.filter((sheet) => !sheets.includes(sheet));
    },
  };
};

function setAttribute(this: HTMLElement, name: string, value: string): void {
  if (name === 'style') this.style.cssText = value;
  else HTMLElement.prototype.setAttribute.call(this, name, value);
}
