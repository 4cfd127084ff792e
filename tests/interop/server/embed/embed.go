// Package embed replaces the part of etcd's package embed that other projects' tests use.
//
// etcd's package starts a server in the test process. This one starts a process of the server under test, so that the
// tests run unchanged.
package embed

import (
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.uber.org/zap"
)

// Command is the environment variable with the command of the server under test, which must accept etcd's flags.
const Command = "INTEROP_SERVER"

const stopTimeout = 10 * time.Second

// Config has the settings that tests use. Every field becomes a flag.
type Config struct {
	Name string
	Dir  string

	ListenPeerUrls      []url.URL
	ListenClientUrls    []url.URL
	AdvertisePeerUrls   []url.URL
	AdvertiseClientUrls []url.URL
	InitialCluster      string

	ClientTLSInfo transport.TLSInfo

	UnsafeNoFsync               bool
	QuotaBackendBytes           int64
	WatchProgressNotifyInterval time.Duration

	// ZapLoggerBuilder is ignored: the server logs to a file in Dir, which Err shows if the server ends by itself.
	ZapLoggerBuilder func(*Config) error
}

// NewConfig returns etcd's defaults for the fields that tests do not always set.
func NewConfig() *Config {
	return &Config{Name: "default"}
}

// NewZapLoggerBuilder returns nil, because Config ignores the logger.
func NewZapLoggerBuilder(*zap.Logger) func(*Config) error {
	return nil
}

// InitialClusterFromName returns the value of InitialCluster for a single member.
func (cfg *Config) InitialClusterFromName(name string) string {
	return name + "=" + joined(cfg.AdvertisePeerUrls)
}

func (cfg *Config) flags() []string {
	flags := []string{
		"--name=" + cfg.Name,
		"--data-dir=" + filepath.Join(cfg.Dir, "data"),
		"--listen-peer-urls=" + joined(cfg.ListenPeerUrls),
		"--listen-client-urls=" + joined(cfg.ListenClientUrls),
		"--initial-advertise-peer-urls=" + joined(cfg.AdvertisePeerUrls),
		"--advertise-client-urls=" + joined(cfg.AdvertiseClientUrls),
		"--initial-cluster=" + cfg.InitialCluster,
		"--quota-backend-bytes=" + strconv.FormatInt(cfg.QuotaBackendBytes, 10),
		"--unsafe-no-fsync=" + strconv.FormatBool(cfg.UnsafeNoFsync),
		"--log-level=warn",
	}
	if cfg.WatchProgressNotifyInterval != 0 {
		flags = append(flags, "--watch-progress-notify-interval="+cfg.WatchProgressNotifyInterval.String())
	}
	if tls := cfg.ClientTLSInfo; !tls.Empty() {
		flags = append(flags, "--cert-file="+tls.CertFile, "--key-file="+tls.KeyFile)
		if tls.TrustedCAFile != "" {
			flags = append(flags, "--trusted-ca-file="+tls.TrustedCAFile, "--client-cert-auth")
		}
	}
	return flags
}

func joined(urls []url.URL) string {
	texts := make([]string, len(urls))
	for i := range urls {
		texts[i] = urls[i].String()
	}
	return strings.Join(texts, ",")
}

// Etcd is a running server.
type Etcd struct {
	Server *Server

	process *exec.Cmd
	failed  chan error
	ended   chan struct{}
	closing atomic.Bool
}

// Server has the methods of an embedded server that tests call.
type Server struct {
	ready chan struct{}
	stop  func()
	urls  []string
}

// StartEtcd starts a process with the command in INTEROP_SERVER.
func StartEtcd(cfg *Config) (*Etcd, error) {
	command := os.Getenv(Command)
	if command == "" {
		return nil, fmt.Errorf("%s is not set: it names the server to test", Command)
	}
	// The server reports here that it is ready, as to systemd. A test's own folder could exceed the length of socket paths.
	folder, err := os.MkdirTemp("", "interop")
	if err != nil {
		return nil, err
	}
	address := net.UnixAddr{Name: filepath.Join(folder, "notify"), Net: "unixgram"}
	told, err := net.ListenUnixgram("unixgram", &address)
	if err != nil {
		return nil, err
	}
	log, err := os.OpenFile(filepath.Join(cfg.Dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	flags := cfg.flags()
	for _, name := range []string{"dispatcher", "engine"} {
		if value := os.Getenv("ACTCD_TEST_" + strings.ToUpper(name)); value != "" {
			flags = append(flags, "--"+name+"="+value)
		}
	}
	process := exec.Command(command, flags...)
	process.Env = append(os.Environ(), "NOTIFY_SOCKET="+address.Name)
	process.Stdout, process.Stderr = log, log
	process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := process.Start(); err != nil {
		return nil, err
	}
	etcd := &Etcd{process: process, failed: make(chan error, 1), ended: make(chan struct{})}
	etcd.Server = &Server{ready: make(chan struct{}), stop: etcd.Close}
	for i := range cfg.AdvertiseClientUrls {
		etcd.Server.urls = append(etcd.Server.urls, cfg.AdvertiseClientUrls[i].String())
	}
	go func() {
		message := make([]byte, 4096)
		for {
			n, err := told.Read(message)
			if err != nil {
				return // the process has ended
			}
			if strings.Contains(string(message[:n]), "READY=1") {
				close(etcd.Server.ready)
			}
		}
	}()
	go func() {
		err := process.Wait()
		told.Close()
		os.RemoveAll(folder)
		if !etcd.closing.Load() {
			text, _ := os.ReadFile(log.Name())
			etcd.failed <- fmt.Errorf("%s ended: %v\n%s", command, err, text)
		}
		close(etcd.failed)
		close(etcd.ended)
	}()
	return etcd, nil
}

// Err returns a channel with the error of a server that ended unexpectedly. It is closed when the server has ended.
func (e *Etcd) Err() <-chan error { return e.failed }

// Close stops the server and waits for its end.
func (e *Etcd) Close() {
	e.closing.Store(true)
	_ = e.process.Process.Signal(syscall.SIGTERM)
	select {
	case <-e.ended:
	case <-time.After(stopTimeout):
		_ = e.process.Process.Kill()
		<-e.ended
	}
}

// Kill ends the server at once, like a crash. Another one can be started with the same Config.
//
// It returns the server's processor time and its peak memory.
func (e *Etcd) Kill() (processor time.Duration, memoryBytes int64) {
	e.closing.Store(true)
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", e.process.Process.Pid))
	if _, line, found := strings.Cut(string(status), "VmHWM:"); found {
		fmt.Sscan(line, &memoryBytes) // in kB; the peak in ProcessState would include the process that started the server
		memoryBytes *= 1024
	}
	_ = e.process.Process.Kill()
	<-e.ended
	return e.process.ProcessState.UserTime() + e.process.ProcessState.SystemTime(), memoryBytes
}

// ReadyNotify returns a channel that is closed when the server is ready.
func (s *Server) ReadyNotify() <-chan struct{} { return s.ready }

// Stop stops the server.
func (s *Server) Stop() { s.stop() }

// Cluster returns the server itself, because it is the only member.
func (s *Server) Cluster() *Server { return s }

// ClientURLs returns the addresses for clients.
func (s *Server) ClientURLs() []string { return s.urls }
