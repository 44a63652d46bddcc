// The hook of warm starts for Node; see warm_starts.rs. The kernel itself lets OpenSSL take a new seed.
'use strict';
const { closeSync, existsSync, openSync, readFileSync, readSync, readlinkSync } = require('fs');
const { createHook } = require('async_hooks');
const { performance } = require('perf_hooks');
const vm = require('vm');

const OPTION = `--require=${__filename}`;

/** @param {string} word */
const report = (word) => existsSync(`${__dirname}/${word}`);

const words = new Uint32Array(1024);
let used = words.length;

/**
 * Replaces `Math.random`, whose seed is older than the hook.
 * @returns {number}
 */
function random() {
  if (used === words.length) {
    const source = openSync('/dev/urandom', 'r');
    readSync(source, words);
    closeSync(source);
    used = 0;
  }
  return ((words[used++] >>> 5) * 2 ** 26 + (words[used++] >>> 6)) / 2 ** 53;
}

/**
 * Lets a method call `before` with its arguments, and `after` with its result.
 * @param {object} owner
 * @param {string} name
 * @param {(...values: any[]) => void} before
 * @param {(result: any) => void} after
 */
function wrap(owner, name, before, after = () => {}) {
  const apply = (method, self, values) => {
    before(...values);
    const result = Reflect.apply(method, self, values);
    after(result);
    return result;
  };
  owner[name] = new Proxy(owner[name], { apply });
}

function replaceGenerators() {
  const { createContext, runInContext } = vm;
  const replaceIn = (context) => runInContext('(it) => { if (globalThis.Math) Math.random = it; }', context)(random);
  Math.random = random;
  wrap(vm, 'createContext', () => {}, replaceIn);
  const { runInNewContext } = vm.Script.prototype;
  vm.Script.prototype.runInNewContext = function (context = {}, options = {}) {
    const { contextCodeGeneration: codeGeneration, microtaskMode } = options;
    replaceIn(createContext(context, { codeGeneration, microtaskMode }));
    return runInNewContext.call(this, context, options);
  };
}

/**
 * The kernel cannot tell the program's uses of the monotonic clock from Node's own.
 * @returns {() => void} the function that reports one
 */
function reportClocks() {
  let isReported = false;
  const end = () => {
    if (isReported) return;
    isReported = true;
    resources.disable();
    report('end');
  };
  const resources = createHook({ init: (_, type) => /^(Timeout|TCP|GETADDR)/.test(type) && end() }).enable();
  wrap(process.hrtime, 'bigint', end);
  wrap(process, 'hrtime', end);
  return end;
}

/**
 * Lets the clocks that count from the start of the process leave out the time for which its image has waited.
 * @param {() => void} end
 */
function correctAges(end) {
  let milliseconds;
  const delay = () => {
    end();
    if (milliseconds === undefined) milliseconds = Number(readFileSync(`${__dirname}/delay`, 'utf8')) / 1e6;
    return milliseconds;
  };
  const shift = (owner, name, factor) => {
    const property = Object.getOwnPropertyDescriptor(owner, name);
    const part = property.get ? 'get' : 'value';
    const apply = (read, self, values) => factor * delay() + Reflect.apply(read, self, values);
    Object.defineProperty(owner, name, { ...property, [part]: new Proxy(property[part], { apply }) });
  };
  const methods = Object.getPrototypeOf(performance);
  shift(process, 'uptime', -1e-3);
  shift(methods, 'now', -1);
  shift(methods, 'timeOrigin', 1);
  shift(Event.prototype, 'timeStamp', -1);
  const { mark, measure, now } = methods;
  methods.mark = function (name, options) {
    const { detail, startTime = now.call(performance) } = options || {};
    return mark.call(this, name, { detail, startTime });
  };
  methods.measure = function (name, start, last) {
    const present = now.call(performance);
    if (!start || (start.start === undefined && start.end === undefined)) {
      return measure.call(this, name, start, last === undefined ? present : last);
    }
    const hasEnd = start.end !== undefined || start.duration !== undefined;
    return measure.call(this, name, hasEnd ? start : { ...start, end: present }, last);
  };
}

function postponePid() {
  const set = (value) => Object.defineProperty(process, 'pid', { value, writable: true }).pid;
  const get = () => set(Number(readlinkSync('/proc/self')));
  Object.defineProperty(process, 'pid', { get, set, enumerable: true, configurable: true });
}

// A worker loads the hook again, but has seeds of its own.
if (String(process.env.NODE_OPTIONS).startsWith(OPTION)) {
  process.env.NODE_OPTIONS = process.env.NODE_OPTIONS.slice(OPTION.length + 1);
  if (!process.env.NODE_OPTIONS) delete process.env.NODE_OPTIONS;
  postponePid();
  try {
    // Its start draws the ids of queries, which need not differ between processes.
    require('dns');
    replaceGenerators();
    correctAges(reportClocks());
    report('watch');
  } catch {
    // This version of Node starts anew each time.
  }
}
