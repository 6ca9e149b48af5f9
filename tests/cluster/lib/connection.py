"""A polled connection of maroon/client.h in the scenario's own process. It is polled only during a call."""
import ctypes as t

from . import cluster as c

LIBRARY = c.BUILD / "gateway/libmaroon.so"


class Method(t.Structure):
    _fields_ = [("service", t.c_uint32), ("name", t.c_uint32)]


class Id(t.Structure):
    _fields_ = [("number", t.c_uint64), ("owner", t.c_uint32), ("cluster", t.c_uint32)]


class Request(t.Structure):
    _fields_ = [("method", Method), ("bytes", t.c_char_p), ("length_bytes", t.c_size_t), ("kind", t.c_int), ("timeout_us", t.c_uint64),
                ("defaults", t.c_uint8 * 256)]


class Result(t.Structure):
    _fields_ = [("code", t.c_int), ("effect", t.c_int), ("is_retryable", t.c_bool), ("is_running", t.c_bool), ("message", t.c_char_p),
                ("bytes", t.c_void_p), ("length_bytes", t.c_size_t), ("id", Id), ("epoch", t.c_uint64)]


class Connection:
    def __init__(self, *urls):
        self.library, self.handle = t.CDLL(str(c.absolute(LIBRARY))), t.c_void_p()
        self.library.mrn_client_method_of.restype, self.library.mrn_client_call.restype = Method, Result
        settings, error = (t.c_char_p * 2)(f"node-urls={','.join(urls)}".encode()), t.create_string_buffer(512)
        assert self.library.mrn_client_open(settings, t.byref(self.handle), error) == 0, error.value

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        self.close()

    def close(self):
        self.library.mrn_client_close(self.handle)

    def failure(self, timeout_s):
        """Runs a transaction of the bank. Returns its error message, which is empty if it has succeeded."""
        request = Request(self.library.mrn_client_method_of(c.BANK.encode(), b"Total"), b"", timeout_us=int(timeout_s * 1e6))
        return self.library.mrn_client_call(self.handle, t.byref(request)).message.decode()
